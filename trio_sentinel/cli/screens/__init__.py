"""Terminal output of the commands that query sentinels. All untrusted text goes through `page.safe`."""
