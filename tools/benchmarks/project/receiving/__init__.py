"""The app that connects the receiver of the `receiver` benchmark."""
