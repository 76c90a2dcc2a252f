"""What the tests of real processes need: the harness that starts workers, and the project and apps that these run."""
