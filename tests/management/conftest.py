from tests.admin.conftest import long_up
from tests.schedules.support import clock
from tests.workflows.families import script

__all__ = ["clock", "long_up", "script"]
