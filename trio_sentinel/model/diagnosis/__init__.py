"""Why something does not work, or would not: reasons, refusals and the next step."""
