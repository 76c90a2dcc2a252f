"""Entry point of `python -m tools.soak`."""

from tools.soak.run import main

raise SystemExit(main())
