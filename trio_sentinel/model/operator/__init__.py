"""What operators ask for: overrides (pause, drain, forget), and the switchovers and drains they wait for."""
