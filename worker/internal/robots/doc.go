// SPDX-License-Identifier: Apache-2.0

// Package robots reads robots.txt, and says what a crawler may fetch by it.
//
// It follows RFC 9309: of all rules of the groups that name the crawler, or of those for everybody
// where none does, the longest that matches decides, and of two that are equally long the one that
// allows. What it does not understand it leaves out, line by line. Crawl-delay is supported too: it is
// not in the RFC, but many sites use it.
//
// The existing Go library is not used: it matches patterns anywhere in a path, so that "Allow: /$"
// opens a closed site, and it rejects a whole file for one bad line.
package robots
