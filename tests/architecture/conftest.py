from tests.support.late_commits import clock

__all__ = ["clock"]
