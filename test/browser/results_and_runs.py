# SPDX-License-Identifier: Apache-2.0
"""The browser's part of TestResultsAndRunsInBrowser in package console. Arguments: LINK SWEEP MAP SCHEDULE_PAGE."""

import csv
import re
import sys

from chromium import PATIENCE_MS, open_page
from playwright.sync_api import Page, expect

PHONE_WIDTH = 390


def check_width(page: Page) -> None:
    assert page.evaluate("document.documentElement.scrollWidth") <= PHONE_WIDTH, page.url


def compare_means(page: Page) -> None:
    page.get_by_role("checkbox", name="seed").click()
    page.wait_for_url(re.compile("over=seed"))
    page.get_by_role("searchbox").fill('opt in ["steady", "noisy"]')
    page.keyboard.press("Enter")
    page.wait_for_url(re.compile("steady"))
    expect(page.locator("#ranking tbody b")).to_have_text(["4", "5"])
    check_width(page)
    with page.expect_download() as download:
        page.get_by_role("link", name="Download means").click()
    with download.value.path().open(encoding="utf-8-sig") as file:
        means = {row["opt"]: float(row["loss.mean"]) for row in csv.DictReader(file)}
    assert means == {"steady": 4, "noisy": 5}, means


def compare_jobs(page: Page, sweep: str) -> None:
    page.get_by_role("checkbox", name=f"Compare job {sweep}", exact=True).check()
    page.evaluate("updatePage()")  # which must keep the tick
    page.get_by_role("button", name="Compare ticked jobs").click()
    page.wait_for_url(re.compile("jobs/compare"))
    expect(page.locator("#means")).to_contain_text("4.0 ± 1.4")
    check_width(page)
    page.get_by_role("checkbox", name="opt").click()
    page.wait_for_url(re.compile("where="))
    expect(page.locator("#means tbody tr")).to_have_count(1)
    page.goto(page.locator("#share code").first.inner_text())
    page.wait_for_url(re.compile(r"\d/\w+/jobs/compare"))
    expect(page.locator("#means tbody")).to_contain_text("7 of 8")


def browse_gallery(page: Page) -> None:
    page.locator("[name=label]").select_option("<犬>")
    page.wait_for_url(re.compile("label=%3C"))
    expect(page.locator("figcaption a")).to_have_text(["in1.png", "in2.png"])
    expect(page.locator(".pictures img").first).to_have_js_property("naturalWidth", 360)
    check_width(page)
    page.locator("[name=by]").select_option("file")  # the label of the other column no longer applies
    page.wait_for_url(re.compile("by=file"))
    expect(page.locator("figure")).to_have_count(5)


def mark_failed_step(page: Page) -> None:
    check_width(page)
    page.get_by_role("link", name="送信: failed").click()
    page.wait_for_url(re.compile("/flow"))
    box = page.locator(".flow .failed").bounding_box()
    assert box
    assert box["x"] + box["width"] <= PHONE_WIDTH, "the failed step is out of view"
    page.locator("tr:target").get_by_role("button", name="Mark as succeeded").click()
    page.get_by_label("Reason").fill("sent by hand")
    page.evaluate("updatePage()")  # which must keep the open form
    page.get_by_role("button", name="Mark", exact=True).click()
    expect(page.locator("#steps")).to_contain_text("sent by hand nora")
    expect(page.locator(".head .succeeded")).to_be_visible()
    page.get_by_role("link", name="Run of the schedule").click()
    page.wait_for_url(re.compile("schedules/show"))
    expect(page.get_by_role("link", name="送信: marked")).to_be_visible()


def run_missing_days(page: Page) -> None:
    page.locator("[name=day]").fill("2025-10-04")
    page.get_by_role("button", name="Run", exact=True).click()
    page.locator("#gap-2025-10-03").get_by_role("button", name="Run for this day").click()
    expect(page.locator("#run-2025-10-03")).to_be_visible()


def main() -> None:
    link, sweep, images, schedule = sys.argv[1:]
    expect.set_options(timeout=PATIENCE_MS)
    with open_page() as page:
        page.set_viewport_size({"width": PHONE_WIDTH, "height": 850})
        page.on("dialog", lambda dialog: dialog.accept())
        page.goto(link)
        root = page.url
        page.goto(f"{root}jobs/{sweep}/sweep?metric=loss")
        compare_means(page)
        page.goto(f"{root}jobs?user=nora")
        compare_jobs(page, sweep)
        page.goto(f"{root}jobs/{images}/gallery")
        browse_gallery(page)
        page.goto(root + schedule)
        mark_failed_step(page)
        run_missing_days(page)


if __name__ == "__main__":
    main()
