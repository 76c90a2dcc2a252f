"""The timeline on the pages of jobs and batches. `chart.py` draws the rows that the other modules build."""
