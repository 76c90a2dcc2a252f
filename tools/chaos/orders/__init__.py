"""Workflows that are cancelled, redriven or restarted in the chaos run: their tasks, their operator and their checks."""
