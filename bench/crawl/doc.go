// SPDX-License-Identifier: Apache-2.0

// Package crawl compares the crawler of the manual with Scrapy, on Linux. `make bench-crawl` runs it.
//
// Both crawl the same sites at the same rate for each, read robots.txt, and find links with the same regular expression.
// Volley's program and job are read from docs/guides/rate-limits.md, and only maxRecords is changed. Scrapy has the settings
// that its manual recommends for broad crawls (spider.py).
//
// The sites are served by the benchmark's own process, each on a loopback address of its own. They log the time of each
// request, from which the highest rate of any site is reported. "What the limits allow" is the time of the slowest site with a
// crawler that takes no time itself (leastTime in sites_linux_test.go).
//
// CPU time and memory count all processes of a contestant. Memory is the peak of their proportional set sizes, so pages
// that they share count once. The figures that begin with "own" are those of the first process alone.
package crawl
