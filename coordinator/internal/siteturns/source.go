// SPDX-License-Identifier: Apache-2.0

package siteturns

import (
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Source tells what the state does not know. No method blocks.
type Source interface {
	// Now reads a clock that is never set.
	Now() time.Duration
	// Open begins to read the sites of a job. It returns nil if the job is no crawl.
	Open(job uint64, spec *volleyv1.JobSpec) Crawl
}

// Crawl is the Source of one job.
type Crawl interface {
	// Table returns the sites of the tasks that the job was submitted with, once they are read. It is nil if they cannot be.
	Table() (table *Table, isRead bool)
	// SiteOfAdded returns the site of a record that a row has added; empty: none.
	SiteOfAdded(record string) string
	// Pace returns how a site gets permits now.
	Pace(site string) Pace
	// Close ends the reading.
	Close()
}

// Pace says when a site has permits.
type Pace struct {
	// Wait is the time until its next permit that is not given away, and Spacing the time between two.
	Wait, Spacing time.Duration
	// Requests is how many wait for a permit.
	Requests int
	// IsInUse: permits were asked for lately. If not, Spacing is only what the limit gives to any site.
	IsInUse bool
	// HasLongPause: workers postpone its tasks, or say that they wait.
	HasLongPause bool
}
