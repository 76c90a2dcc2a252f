"""The mix scenario: random task options, ways to create a job and ways to end it, while workers are killed."""
