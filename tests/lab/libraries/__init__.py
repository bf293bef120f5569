"""Client libraries that connect as the manual says, under faults of the durable set-up."""
