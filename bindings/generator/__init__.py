"""Writes the code of the bindings that only repeats other code. Each module is one generator."""
