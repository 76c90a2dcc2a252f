"""The app that declares the consumer groups of the `fleet` benchmark."""
