# SPDX-License-Identifier: Apache-2.0
"""Scrapy's part in `make bench-crawl`: `python spider.py RATE` crawls the sites of start.csv, and writes pages.jsonl."""

import re
import sys
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import urljoin, urlsplit

import scrapy
from scrapy.crawler import AsyncCrawlerProcess

# https://docs.scrapy.org/en/latest/topics/broad-crawls.html
BROAD_CRAWL = {
    "SCHEDULER_PRIORITY_QUEUE": "scrapy.pqueues.DownloaderAwarePriorityQueue",
    "CONCURRENT_REQUESTS": 100,
    "REACTOR_THREADPOOL_MAXSIZE": 20,
    "LOG_LEVEL": "INFO",
    "COOKIES_ENABLED": False,
    "RETRY_ENABLED": False,
    "DOWNLOAD_TIMEOUT": 15,
    "DEPTH_PRIORITY": 1,
    "SCHEDULER_MEMORY_QUEUE": "scrapy.squeues.FifoMemoryQueue",
}


class Pages(scrapy.Spider):
    name = "pages"
    start_urls = Path("start.csv").read_text().split()[1:]

    def parse(self, response: scrapy.http.Response) -> Iterator[object]:
        page = response.body.decode(errors="replace")
        yield {"url": response.url, "length": len(page)}
        host = urlsplit(response.url).netloc
        for href in re.findall(r'href="([^"#]+)', page):
            link = urljoin(response.url, href.replace("&amp;", "&"))
            if urlsplit(link).netloc == host:
                yield scrapy.Request(link)


def main() -> None:
    same_rules = {
        "ROBOTSTXT_OBEY": True,
        "DOWNLOAD_DELAY": 1 / float(sys.argv[1]),
        "DOWNLOAD_DELAY_JITTER": 0,
        "CONCURRENT_REQUESTS_PER_DOMAIN": 32,  # so that only the rate limits the slow site
        "TELNETCONSOLE_ENABLED": False,
        "FEEDS": {"pages.jsonl": {"format": "jsonlines"}},
    }
    process = AsyncCrawlerProcess(BROAD_CRAWL | same_rules)
    process.crawl(Pages)
    process.start()


if __name__ == "__main__":
    main()
