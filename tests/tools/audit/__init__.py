"""What each rule that Redis Sentinel lacks saves and costs."""
