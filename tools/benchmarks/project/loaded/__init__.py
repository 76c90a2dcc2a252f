"""The app that declares the consumer groups of the `load` benchmark."""
