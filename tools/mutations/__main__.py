"""Run the command line of `python -m tools.mutations`."""

import sys

from tools.mutations.catalog import MUTATIONS
from tools.mutations.runner import main

sys.exit(main(sys.argv[1:], MUTATIONS))
