"""What 0.11.0 added. Only dumps of 0.11.0 and later install this app. They store its import paths, so keep them."""
