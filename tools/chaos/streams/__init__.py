"""The stream workload. Workers install this package as an app, to discover its consumers."""
