from tests.processes.support.stream_state import _nothing_is_remembered

__all__ = ["_nothing_is_remembered"]
