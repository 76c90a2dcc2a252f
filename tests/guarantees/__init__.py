"""Tables of promises about how runs end, checked for every kind of work and pool."""
