// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"github.com/volley-batch/volley/coordinator/internal/jobresults"
	"github.com/volley-batch/volley/sharding"
)

// recordSource is an earlier job that has done some records of a new one.
type recordSource struct {
	// job is 0 for the runs that the table's folder describes.
	job    uint64
	layout *sharding.Layout
	states *jobresults.RecordStates
	// succeeded are its tasks that can be reused.
	succeeded *sharding.Set
	// done maps the records that the new job takes from it, and undone those that
	// both have and it has not done.
	done, undone *sharding.Renumbering
	// tableRows has the receipts if job is 0.
	tableRows *rowSource
}

// toRowSource returns the rows of the records that the new job takes.
func (s *recordSource) toRowSource() rowSource {
	if s.tableRows != nil {
		return *s.tableRows
	}
	return rowSource{s.job, s.layout.Records(), s.states.Earlier, s.states.Chunks, s.done}
}

// countRecords returns how many records of a task the new job takes, and how many are
// done.
func (s *recordSource) countRecords(task uint64) (taken, done uint64) {
	for r := range s.layout.RecordsAt(s.layout.Positions(task, 1)) {
		done += s.states.Done.Count(r)
		for move := range s.done.MovesIn(r) {
			taken += move.Count
		}
	}
	return taken, done
}

// appendMapped appends the new numbers of those records of a task that numbers
// maps.
func (s *recordSource) appendMapped(dst []sharding.Run, task uint64, numbers *sharding.Renumbering) []sharding.Run {
	for r := range s.layout.RecordsAt(s.layout.Positions(task, 1)) {
		for move := range numbers.MovesIn(r) {
			dst = append(dst, move.New())
		}
	}
	return dst
}
