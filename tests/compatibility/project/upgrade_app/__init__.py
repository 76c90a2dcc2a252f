"""The app whose jobs are in the dump. The dump stores its import paths, so do not rename its functions."""
