"""Fill a database, list every admin page, and measure what each one costs."""
