"""Builds the site, and follows its links. mdBook and GitHub can give a heading different anchors."""

import re
import subprocess
import unittest
from pathlib import Path
from urllib.parse import unquote, urlsplit

ROOT = Path(__file__).resolve().parents[2]
SITE = ROOT / "target/manual"


def resolves(page: Path, link: str) -> bool:
    url = urlsplit(link)
    if url.scheme:
        return True
    target = page.parent / unquote(url.path) if url.path else page
    if target.is_dir():
        target /= "index.html"
    return target.exists() and (not url.fragment or f'id="{unquote(url.fragment)}"' in target.read_text())


class Site(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        subprocess.run([ROOT / "docs/build-site"], check=True)

    def test_links_and_images_resolve(self) -> None:
        pattern = re.compile(r'<(?:a|img) [^>]*?(?:href|src)="([^"]+)"')
        links = [(page, link) for page in SITE.rglob("*.html") for link in pattern.findall(page.read_text())]
        self.assertGreater(len(links), 1000)
        self.assertEqual([f"{page}: {link}" for page, link in links if not resolves(page, link)], [])

    def test_search_covers_every_page(self) -> None:
        index = next(SITE.glob("searchindex*.js")).read_text()
        pages = [str(page.relative_to(ROOT).with_suffix(".html")) for page in ROOT.glob("docs/**/*.md")]
        self.assertEqual([page for page in pages if page not in index], [])
