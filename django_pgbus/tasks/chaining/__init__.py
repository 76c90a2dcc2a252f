"""The parts of `workflows.chain` that workers need: the stored links, and the job that follows a finished link."""
