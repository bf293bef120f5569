"""Measures data loss from ground truth alone: the servers' real data, the real network, and the clients'
acknowledgements. It knows nothing of the sentinels' state or rules, so it judges ours and stock ones alike."""
