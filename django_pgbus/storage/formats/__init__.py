"""
The stored formats of a job, which the previous release's workers must be able to read too.

This folder defines the JSON inside a job's row. The row's columns are in `storage/queues/`.

    document.py        the JSON document in the `payload` column
    payload.py         the arguments inside that document, and the return value
    normalize.py       convert a value to JSON types, or say which part is invalid
    typed_values.py    UUIDs, decimals, dates and times
"""
