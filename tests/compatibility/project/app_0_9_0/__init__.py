"""What 0.9.0 added. Only dumps of 0.9.0 and later install this app. They store its import paths, so keep them."""
