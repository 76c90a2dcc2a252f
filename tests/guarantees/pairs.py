"""Choose a few cells of a table that contain every pair of its values."""

import itertools


def pairs_in(*cells):
    return {pair for cell in cells for pair in itertools.combinations(cell, 2)}


def covering_every_pair(cells, *, prefer):
    """Choose the same few cells each time. A cell for which `prefer` returns true wins a tie."""
    chosen, missing = [], pairs_in(*cells)
    while missing:
        chosen.append(max(cells, key=lambda cell: (len(pairs_in(cell) & missing), prefer(cell))))
        missing -= pairs_in(chosen[-1])
    return chosen
