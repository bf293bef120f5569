"""The fast simulation: sentinel engines in virtual time, exchanging objects instead of bytes."""
