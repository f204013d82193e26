"""Runs the commands of a page in a Compose project."""

from kit import manual
from project import Project

COMPOSE_PAGE = "cluster/compose.md"
UPGRADE_SECTION = "A cluster that was started in deploy/compose"


class Steps:
    """The code blocks of a text, which a test uses in their order."""

    def __init__(self, project: Project, text: str) -> None:
        self.project = project
        self.blocks = manual.blocks(text)

    def take(self, language: str) -> str:
        block = self.blocks.pop(0)
        assert block.language == language, block.code
        return block.code

    def run(self) -> str:
        return self.project.run(self.take("sh"))

    def check_output(self) -> None:
        """Repeats the next command until it succeeds and prints the block below it."""
        command = self.take("sh")
        expected = self.take("text")
        manual.repeat(self.project.attempt, command, f"…{expected}…", exact_figures=True)
