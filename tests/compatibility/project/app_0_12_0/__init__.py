"""What 0.12.0 added. Only dumps of 0.12.0 and later install this app. They store its import paths, so keep them."""
