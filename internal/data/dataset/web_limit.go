// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"cmp"
	"strings"

	"github.com/volley-batch/volley/internal/text/hostpattern"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// DefaultWebLimit is the limit for the HTTP URLs in cells if a job names none. The coordinator creates it for the
// first such job.
const DefaultWebLimit = "web-files"

// WebLimitOf returns the limit under which workers fetch the URLs in a map's cells; empty: it has none. A name with
// placeholders belongs to single tasks, and the files are fetched ahead of those.
func WebLimitOf(spec *volleyv1.JobSpec) string {
	if !spec.GetSpace().GetMap().GetData().GetHasWebCells() {
		return ""
	}
	return cmp.Or(CrawlLimitOf(spec), DefaultWebLimit)
}

// CrawlLimitOf returns the limit under which all tasks of a job fetch pages; empty: none.
func CrawlLimitOf(spec *volleyv1.JobSpec) string {
	for _, v := range spec.GetEnv() {
		if v.GetName() == "VOLLEY_CRAWL" && v.GetValue() != "" && !strings.Contains(v.GetValue(), "{") {
			return v.GetValue()
		}
	}
	return ProxyCrawlLimit(spec)
}

// ProxyCrawlLimit returns the limit that a job's `proxy` has for all other hosts; empty: none.
func ProxyCrawlLimit(spec *volleyv1.JobSpec) string {
	for _, h := range spec.GetProxy() {
		if h.GetHost() == hostpattern.Any {
			return h.GetLimit()
		}
	}
	return ""
}
