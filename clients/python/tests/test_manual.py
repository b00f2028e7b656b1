"""The examples of the manual."""

import re
import sys

from support import ROOT


def test_the_examples_run_as_they_are_written(start):
    examples = re.findall(r"```python\n(.*?)```", (ROOT / "docs/python.md").read_text(), re.DOTALL)
    program = start(sys.executable, "-c", "\n".join(examples))
    assert program.line().startswith("storing 1 with fence")
    assert program.wait() == 0
