# SPDX-License-Identifier: Apache-2.0
"""Takes screenshots of the console that `volley console` opens in the current directory."""

import argparse
import re
import subprocess
from pathlib import Path

from chromium import open_page
from playwright.sync_api import Page

STYLES = ["light", "dark", "narrow", "ja"]


def take_screenshot(page: Page, url: str, style: str, file: Path) -> None:
    width = 390 if style == "narrow" else 1360
    page.set_viewport_size({"width": width, "height": 850})
    page.emulate_media(color_scheme="dark" if style == "dark" else "light")
    language = "ja" if style == "ja" else "en"
    page.context.add_cookies([{"name": "volley-language", "value": language, "domain": "127.0.0.1", "path": "/"}])
    response = page.goto(url)
    page.screenshot(path=file, full_page=style != "window", caret="initial")
    is_cut = page.evaluate("document.documentElement.scrollWidth") > width
    print(file, response and response.status, "WIDER THAN THE SCREEN" if is_cut else "")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--volley", default="volley", help="the program")
    parser.add_argument("--styles", default=",".join(STYLES), help="window is light, without scrolling")
    parser.add_argument("out", type=Path, help="folder of the pictures")
    parser.add_argument("paths", nargs="+", help="pages, as in jobs/1; . is the overview")
    args = parser.parse_args()
    command = [args.volley, "console", "--print"]
    with open_page() as page, subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as console:
        try:
            assert console.stdout
            page.goto(console.stdout.readline())
            root = page.url
            for path in args.paths:
                name = re.sub(r"\W+", "-", path).strip("-") or "overview"
                for style in args.styles.split(","):
                    take_screenshot(page, root + path, style, args.out / f"{name}-{style}.png")
        finally:
            console.terminate()


if __name__ == "__main__":
    main()
