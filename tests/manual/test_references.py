"""The pages and sections that messages, alerts, web pages and comments name exist, and the index is complete.

Links between pages are checked in tests/tests/system/docs/references.rs.
"""

import re
import subprocess
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]

# PAGE, PAGE#ANCHOR, "HEADING" in PAGE, or PAGE, section "HEADING".
REFERENCE = re.compile(r'(?:"([^"]+)" in )?\b(docs/[\w/-]+\.md)(?:#([\w-]+)|, section "([^"]+)")?')


def anchor(heading: str) -> str:
    return re.sub(r"[^\w-]", "", heading.lower().replace(" ", "-"))


def is_broken(line: str) -> bool:
    for before, name, fragment, after in REFERENCE.findall(line.replace('\\"', '"')):
        if not (ROOT / name).exists():
            return True
        prose = "".join((ROOT / name).read_text().split("```")[::2])
        section = before or fragment or after
        if section and anchor(section) not in map(anchor, re.findall(r"^#+ (.*)", prose, re.MULTILINE)):
            return True
    return False


class References(unittest.TestCase):
    def test_named_pages_and_sections_exist(self) -> None:
        command = ["git", "grep", "-nI", r"docs/.*\.md", "--", ".", ":!tests/manual/test_references.py"]
        lines = subprocess.check_output(command, cwd=ROOT, text=True).splitlines()
        self.assertEqual([line for line in lines if is_broken(line)], [])

    def test_wrong_references_are_found(self) -> None:
        self.assertTrue(is_broken("see docs/absent.md"))
        for form in "docs/README.md#{}", '\\"{}\\" in docs/README.md', 'docs/README.md, section "{}"':
            self.assertFalse(is_broken(form.format("tutorials")))
            self.assertTrue(is_broken(form.format("absent")))

    def test_index_lists_every_page(self) -> None:
        docs = ROOT / "docs"
        listed = re.findall(r"^- \[.+?\]\((.+?)\)", (docs / "README.md").read_text(), re.MULTILINE)
        pages = {str(page.relative_to(docs)) for page in docs.rglob("*.md") if page.parent.name != "internals"}
        self.assertEqual(pages - {"README.md", *listed}, set())
