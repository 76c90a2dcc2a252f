"""An app that breaks the threads of a worker while certain files exist in its working directory."""
