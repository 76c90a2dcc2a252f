"""What 0.7.0 added. Only dumps of 0.7.0 and later install this app. They store its import paths, so keep them."""
