"""Tests that the released API and the data written by a released version keep working."""
