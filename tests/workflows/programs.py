"""
Generate the source of workflows that have exactly one correct outcome, however often they are interrupted.

These rules keep the outcome unique:

- A step that `fails`, `hangs` or has `rejected` children does so until the first step of the code that handles its error
  has run. From then on it would succeed, so a run that forgot the error takes the other branch. Failing only on the first
  call would not do, because a crash before the error is stored may rightly change the branch.
- A step that `fails_once` has `max_attempts`, or no handler and no `finally` block around it. It must be called again.
- Where the first error ends the wait for concurrent branches, only one branch fails, and each of the others has ended by
  then, is a single step, or never ends.
- The loser of a race ends only after the step that follows the race, and the winner is `slow` in some later runs.
- Each receive() has its own key, whose message is sent before its timeout or never.

`tests/workflows/interrupting.py` defines the names that the source uses.
"""

from __future__ import annotations

import random
from dataclasses import dataclass, field, replace

MAX_DEPTH = 3


@dataclass
class Program:
    seed: int
    is_async: bool
    source: str = ""
    early_messages: list[str] = field(default_factory=list)  # the receives whose message is sent before the job starts
    late_messages: list[str] = field(default_factory=list)  # those whose message is sent once they wait


@dataclass(frozen=True)
class Place:
    """What surrounds a statement."""

    depth: int = 0
    handler: str | None = None  # the first step after an error here has been caught, or None if nothing catches it
    may_retry: bool = True  # whether an error here ends the run before any other step

    def inside(self, **changes):
        return replace(self, depth=self.depth + 1, may_retry=False, **changes)


def generate(seed):
    """Return the program of this seed. Odd seeds give async workflows."""
    return Generator(seed).generate()


def indented(lines):
    return [f"    {line}" for line in lines]


class Generator:
    """Each method for a statement returns its lines, which append what the workflow sees to the list `seen`."""

    def __init__(self, seed):
        self.random = random.Random(seed)
        self.program = Program(seed, is_async=bool(seed % 2))
        self.size = self.random.randint(3, 9)  # After this many names, only simple statements follow.
        self.names = 0
        self.noise = random.Random(f"noise {seed}")  # A generator of its own, so that noise leaves the rest unchanged.

    def generate(self):
        lines = self.prelude() if self.program.is_async else []
        while self.names < self.size:
            lines += self.statement(Place())
        lines += self.see(self.step(self.name(), atomic=True))
        self.program.source = "\n".join(self.function("workflow", lines))
        return self.program

    def prelude(self):
        """Return a race, work beside a wait and background tasks, or some of them."""
        parts = [
            [
                "async def winner():",
                "    await aslow('won')",
                "    return await workflows.astep('fast', works('fast'))",
                "arms = [asyncio.create_task(winner()), asyncio.create_task(workflows.astep('late', loses('late', 'won')))]",
                "ended = asyncio.gather(*arms, return_exceptions=True)  # It reads the errors of a run that ends early.",
                "done, _ = await asyncio.wait(arms, return_when=asyncio.FIRST_COMPLETED)",
                "seen.append([arm.result() for arm in done])",
                "await workflows.astep('won', works('won'), atomic=True)",
                "await asyncio.gather(*arms)",
            ],
            [
                "async def ask():",
                "    await request()",
                "    return await workflows.astep('ask', asks('ask', 'answer'), atomic=True)",
                "seen.append(await asyncio.gather(ask(), workflows.areceive('answer', key=key('answer'))))",
            ],
            ["await workflows.astep('connect', connects('connect'))"],
            ["keep_alive()"],
        ]
        return [line for part in parts if self.noise.random() < 0.4 for line in part]

    def slow_code(self, name):
        if self.noise.random() < 0.7:
            return []
        return [f"await aslow({name!r})" if self.program.is_async else f"slow({name!r})"]

    # --- expressions --------------------------------------------------------------------------------

    def name(self, prefix="s"):
        self.names += 1
        return f"{prefix}{self.names}"

    def call(self, function, arguments):
        return f"workflows.{'a' if self.program.is_async else ''}{function}({arguments})"

    def see(self, call):
        return [f"seen.append({'await ' if self.program.is_async else ''}{call})"]

    def function(self, name, lines):
        head = f"{'async ' if self.program.is_async else ''}def {name}():"
        return [head, *indented(["seen = []", *lines, "return seen"])]

    def step(self, name, behaviour="works", argument="", *, atomic=None, options=""):
        if atomic is None:
            atomic = self.random.random() < 0.6
        func = f"{behaviour}({name!r}{argument and ', '}{argument})"
        if self.program.is_async and not atomic and self.random.random() < 0.6:
            func = f"as_async({func})"
        return self.call("step", f"{name!r}, {func}{', atomic=True' if atomic else ''}{options}")

    def failing_step(self, place):
        options = ", max_attempts=2" if self.random.random() < 0.25 else ""
        return self.step(self.name(), "fails", f"until={place.handler!r}", options=options)

    def wait(self, name, place):
        kind = self.random.choice(["sleep", "sleep", "early", "late", "late", "never"])
        seconds = self.random.choice([600, 6000, 60000])
        if kind == "sleep":
            return self.call("sleep", f"{name!r}, {seconds}")
        if kind == "never":
            options = f", timeout={seconds}" + ("" if place.handler else ", default='nothing'")
        else:
            (self.program.early_messages if kind == "early" else self.program.late_messages).append(name)
            options = self.random.choice(["", f", timeout={seconds}"])
        return self.call("receive", f"{name!r}, key=key({name!r}){options}")

    def gather(self, place):
        name, roll = self.name(), self.random.random() if place.handler else 1
        if roll < 0.4:
            return self.call("gather", f"{name!r}, rejected({name!r}, until={place.handler!r})")
        return self.call("gather", f"{name!r}, children({name!r}{', failing=True' if roll < 0.7 else ''})")

    # --- statements ---------------------------------------------------------------------------------

    def block(self, place):
        return [line for _ in range(self.random.randint(1, 2)) for line in self.statement(place)]

    def statement(self, place):
        choices = [
            (3, lambda: self.see(self.step(self.name()))),
            (3, lambda: self.see(self.wait(self.name(), place))),
            (1, lambda: self.see(self.step(self.name(), self.random.choice(["snoozes_once", "tries_later_once"])))),
            (1, lambda: self.see(self.gather(place))),
            (1, lambda: self.see(self.step(self.name(), "fails_once", options=", max_attempts=3"))),
        ]
        if place.may_retry:
            choices.append((4 if place.depth else 1, lambda: self.see(self.step(self.name(), "fails_once"))))
        if place.may_retry and place.depth == 0:
            choices.append((1.5, self.retry_in_branch))
        if place.may_retry and place.depth == 0 and self.program.is_async:
            choices.append((1, self.retry_beside_step))
        if place.handler:
            choices.append((5, lambda: self.see(self.failing_step(place))))
        if place.handler and self.program.is_async:
            choices.append((2, lambda: self.see(f"asyncio.wait_for({self.hanging_step(place)}, 0.01)")))
            choices.append((3, lambda: self.failure_beside_steps(place)))
        if place.depth < MAX_DEPTH and self.names < self.size:
            choices.append((3 if place.handler else 9, lambda: self.try_except(place)))
            choices.append((2, lambda: self.try_finally(place)))
            choices.append((5, lambda: self.tasks(place) if self.program.is_async else self.threads(place)))
        weights, makers = zip(*choices, strict=True)
        return self.random.choices(makers, weights)[0]()

    def handling(self, name, place):
        """Return the first statement after a caught error."""
        return self.see(self.step(name) if self.random.random() < 0.75 else self.wait(name, place))

    def try_except(self, place):
        handler = self.name()
        body = self.block(place.inside(handler=handler))
        handling = ["seen.append(describe(error))", *self.handling(handler, place)]
        if self.random.random() < 0.4:
            handling += self.statement(place.inside())
        return ["try:", *indented(body), "except Exception as error:", *indented(handling)]

    def try_finally(self, place):
        return ["try:", *indented(self.block(place.inside())), "finally:", *indented(self.statement(place.inside()))]

    def branches(self, place):
        """Return the names and the definitions of two or three functions."""
        names = [self.name("branch") for _ in range(self.random.choice([2, 2, 3]))]
        self.size += len(names)
        bodies = {name: self.block(place) for name in names}
        last = f"s{self.names}"  # The branches are slow in the runs after this step.
        return names, [line for name in names for line in self.function(name, self.slow_code(last) + bodies[name])]

    def threads(self, place):
        names, lines = self.branches(place.inside())
        return [*lines, *self.see(f"{self.random.choice(['in_pool', 'in_threads'])}({', '.join(names)})")]

    def tasks(self, place):
        if self.random.random() < 0.35:
            handler = self.name()
            names, lines = self.branches(place.inside(handler=handler))
            gathered = f"await asyncio.gather({', '.join(f'{name}()' for name in names)}, return_exceptions=True)"
            return [*lines, f"seen.append([describe(one) for one in {gathered}])", *self.handling(handler, place)]
        names, lines = self.branches(place.inside(handler=None))
        calls = [f"{name}()" for name in names]
        if place.handler and self.random.random() < 0.6:
            last = self.name("branch")
            lines += self.function(last, self.see(self.failing_step(place)))
            calls = [f"*then({', '.join(names)}, last={last})"]
        return [*lines, *self.see(f"{self.together()}({', '.join(calls)})")]

    def together(self):
        return self.random.choice(["asyncio.gather", "in_task_group"])

    def hanging_step(self, place):
        name = self.name()
        return self.call("step", f"{name!r}, hangs({name!r}, until={place.handler!r})")

    def failure_beside_steps(self, place):
        """A TaskGroup cancels the other step, and asyncio.gather() lets it finish."""
        together = self.together()
        other = self.hanging_step(place) if together == "in_task_group" else self.step(self.name())
        calls = [other, self.step(self.name(), "fails", f"until={place.handler!r}")]
        self.random.shuffle(calls)
        return self.see(f"{together}({', '.join(calls)})")

    def retry_in_branch(self):
        """Branches without handlers, in which a step may fail the attempt while the others go on."""
        names, lines = self.branches(Place(depth=MAX_DEPTH))
        if self.program.is_async:
            return [*lines, *self.see(f"{self.together()}({', '.join(f'{name}()' for name in names)})")]
        return [*lines, *self.see(f"in_pool({', '.join(names)})")]

    def retry_beside_step(self):
        """One step fails the attempt while another has done its work but has not returned."""
        slow, failing = self.name(), self.name()
        first = self.call("step", f"{slow!r}, outlasts({slow!r}, {failing!r})")
        second = self.call("step", f"{failing!r}, fails_once_during({failing!r}, {slow!r})")
        return self.see(f"asyncio.gather({first}, {second})")
