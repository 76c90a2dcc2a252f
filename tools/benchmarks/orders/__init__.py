"""The programs that the `shop` benchmark runs inside the example project."""
