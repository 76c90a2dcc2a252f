"""The app that the workers of the contract test run."""
