# SPDX-License-Identifier: Apache-2.0
"""Starts the Chromium on PATH for Playwright."""

import shutil
from collections.abc import Iterator
from contextlib import contextmanager

from playwright.sync_api import Page, sync_playwright

OFFLINE_FLAGS = [
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--no-proxy-server",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost",
]
PATIENCE_MS = 120_000


@contextmanager
def open_page() -> Iterator[Page]:
    """Yields a tab, and fails afterwards if a script has failed or a page has broken its security policy."""
    with sync_playwright() as playwright:
        flags = [*OFFLINE_FLAGS, "--font-render-hinting=none"]
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium"), args=flags)
        page = browser.new_page(locale="en-US", viewport={"width": 1360, "height": 850})
        page.set_default_timeout(PATIENCE_MS)
        errors: list[str] = []
        page.on("pageerror", lambda error: errors.append(str(error)))
        page.on("console", lambda line: errors.append(line.text) if "Security Policy" in line.text else None)
        yield page
        browser.close()
        assert not errors, errors
