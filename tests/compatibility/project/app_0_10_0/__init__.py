"""What 0.10.0 added. Only dumps of 0.10.0 and later install this app. They store its import paths, so keep them."""
