# SPDX-License-Identifier: Apache-2.0
"""Collect the title of each page of a site."""

from collections.abc import Iterator

import scrapy


class Titles(scrapy.Spider):
    name = "titles"
    start_urls = ("https://quotes.toscrape.com/",)

    def parse(self, response: scrapy.http.TextResponse) -> Iterator[object]:
        yield {"url": response.url, "title": response.css("title::text").get()}
        yield from response.follow_all(css='a[href^="/"]')
