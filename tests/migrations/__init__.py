"""Tests of how the migrations run."""
