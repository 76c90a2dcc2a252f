"""Workflows and chains in the chaos run: their tasks, their producers and their checks."""
