"""The commands for operators. Each is declared once, in ``commands.py``."""
