"""The project of the `calls` benchmark. It uses only documented names, so that it also runs on the previous release."""
