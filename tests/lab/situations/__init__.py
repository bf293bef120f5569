"""Does each host say the same of a fault, and is it true?"""
