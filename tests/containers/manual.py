"""Takes commands, edits and expected output from the manual's pages."""

import re

from project import ROOT, Project, wait

COMPOSE_PAGE = "cluster/compose.md"
UPGRADE_SECTION = "A cluster that was started in deploy/compose"


def sections(page: str) -> dict[str, str]:
    _, *parts = re.split(r"^## (.*)$", (ROOT / "docs" / page).read_text(), flags=re.MULTILINE)
    return dict(zip(parts[::2], parts[1::2], strict=True))


def matches(expected: str, output: str) -> bool:
    """Ignores the amount of white space, and lets `…` stand for any text."""
    pattern = ".*".join(re.escape(" ".join(part.split())) for part in expected.split("…"))
    return bool(re.search(pattern, " ".join(output.split())))


class Steps:
    """The code blocks of a text, which a test uses in their order."""

    def __init__(self, project: Project, text: str) -> None:
        self.project = project
        self.blocks: list[tuple[str, str]] = re.findall(r"^```(\w+)\n(.*?)^```", text, re.MULTILINE | re.DOTALL)

    def take(self, language: str) -> str:
        found, code = self.blocks.pop(0)
        assert found == language, code
        return code

    def run(self) -> str:
        return self.project.run(self.take("sh"))

    def check_output(self) -> None:
        """Repeats the next command until it succeeds and prints the block below it."""
        command = self.take("sh")
        expected = self.take("text")

        def is_printed() -> bool:
            done = self.project.attempt(command)
            print(done.stdout)
            return done.returncode == 0 and matches(expected, done.stdout)

        wait(f"{command} to print {expected}", is_printed)
