"""Helpers that the tests of several subjects share."""
