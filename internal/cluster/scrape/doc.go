// SPDX-License-Identifier: Apache-2.0

// Package scrape serves metrics to Prometheus: GET /metrics, and nothing else.
//
// The endpoint is unauthenticated, so its cost is bounded: a rendering is cached for a second, open
// connections are limited (further ones wait in the kernel's queue), and so are headers, bodies and
// time.
//
// Collectors are called by one goroutine at a time and may block for as long as a
// scrape may take.
package scrape
