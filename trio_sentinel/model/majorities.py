"""The arithmetic of majorities. Counts include this sentinel, and `voters` are all known ones, up or down."""

from __future__ import annotations


def majority(voters: int) -> int:
    """The smallest number that is more than half."""
    return voters // 2 + 1


def is_majority(count: int, voters: int) -> bool:
    """Whether `count` is more than half. Two such groups always have a member in common."""
    return count >= majority(voters)


def votes_needed(voters: int, quorum: int) -> int:
    """How many votes elect a leader: a majority, and at least the quorum."""
    return max(majority(voters), quorum)


def votes_to_block(voters: int, quorum: int) -> int:
    """The smallest number without which the others cannot elect a leader."""
    return voters - votes_needed(voters, quorum) + 1
