# SPDX-License-Identifier: Apache-2.0
"""The browser's part of TestChartsInBrowser in package console. Arguments: LINK SWEEP."""

import re
import sys

from chromium import PATIENCE_MS, open_page
from playwright.sync_api import Locator, Page, expect

Place = tuple[float, float]


def drag_over(page: Page, chart: Locator, start: Place, end: Place) -> None:
    """Places are from 0 to 1, from the upper left. An update arrives while the button is down."""
    chart.scroll_into_view_if_needed()
    box = chart.bounding_box()
    assert box
    (x0, y0), (x1, y1) = ((box["x"] + x * box["width"], box["y"] + y * box["height"]) for x, y in (start, end))
    page.mouse.move(x0, y0)
    page.mouse.down()
    page.mouse.move(x1, y1, steps=3)
    page.evaluate("updatePage()")
    expect(chart.locator(".band")).to_be_visible()
    with page.expect_navigation():
        page.mouse.up()


def find_chart(page: Page, section: str, name: str) -> Locator:
    return page.locator(section).get_by_role("img", name=name, exact=True)


def expect_trials(page: Page, *indexes: int) -> None:
    expect(page.locator("#ranking tbody a")).to_have_text([re.compile(f":{index}$") for index in indexes])
    expect(find_chart(page, "#curves", "loss").locator("a")).to_have_count(len(indexes))


def choose_view(page: Page) -> None:
    page.get_by_label("Smoothing").select_option("0.9")
    page.wait_for_url(re.compile("smooth=0.9"))
    page.get_by_label("Colour by").select_option("opt-name")
    page.wait_for_url(re.compile("color=opt-name"))
    page.get_by_role("checkbox", name="speed").click()
    page.wait_for_url(re.compile("curve=speed"))
    drag_over(page, find_chart(page, "#curves", "acc"), (0.5, 0.5), (0.28, 0.4))
    expect(page.get_by_label("From step")).to_have_value(re.compile(r"^22\d$"))
    expect(page.get_by_label("To step")).to_have_value(re.compile(r"^4[45]\d$"))


def expect_view(page: Page) -> None:
    expect(page.get_by_label("Smoothing")).to_have_value("0.9")
    expect(page.get_by_label("Colour by")).to_have_value("opt-name")
    expect(page.locator("#curves figure")).to_have_count(3)
    expect(page.get_by_role("link", name="All steps")).to_be_visible()


def clear_filter(page: Page) -> None:
    with page.expect_navigation():
        page.get_by_role("link", name="Clear filters").first.click()
    expect_trials(page, *range(10))


def brush(page: Page) -> None:
    drag_over(page, find_chart(page, "#scatters", "rate"), (0.2, 0.5), (0.55, 0.5))  # a logarithmic axis
    expect_trials(page, 2, 3, 4, 5)
    drag_over(page, find_chart(page, "#scatters", "opt-name"), (0.3, 0.5), (-0.05, 0.5))
    expect_trials(page, 3, 5)
    clear_filter(page)
    drag_over(page, find_chart(page, "#scatters", "opt-name"), (0.3, 0.5), (1, 0.5))  # a text and a number
    expect_trials(page, 0, 2, 4, 6, 8, 9)
    clear_filter(page)
    drag_over(page, find_chart(page, "#parallel", "loss"), (0.66, 0.3), (0.7, 1))  # its labels lack digits of decay
    expect_trials(page, 0, 1, 2, 3, 4, 5)


def main() -> None:
    link, sweep = sys.argv[1:]
    expect.set_options(timeout=PATIENCE_MS)
    with open_page() as page:
        page.goto(link)
        page.goto(f"{page.url}jobs/{sweep}/sweep")
        choose_view(page)
        brush(page)
        page.goto(page.locator("#share code").inner_text())
        page.wait_for_url(re.compile(r"\d/\w+/jobs/\d+/sweep"))
        expect_view(page)
        find_chart(page, "#scatters", "rate").locator(".best circle").click()  # which is no drag
        page.wait_for_url(re.compile("tasks/0"))


if __name__ == "__main__":
    main()
