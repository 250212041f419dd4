// SPDX-License-Identifier: Apache-2.0

package state

import (
	"errors"
	"fmt"
	"slices"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// addedPerFrame is how many added records one frame of a snapshot has.
const addedPerFrame = 512

// Growth is what a map with Map.grow has gained. The state does not read rows: the leader does, and
// writes AddRecords entries. It is zero for other jobs.
type Growth struct {
	// Records follow those of Map.data, as JSON objects. Frozen copies and readers share them, so they are
	// only appended to.
	Records []string
	// RowsVersion is 1 at the submit, and rises with each report of rows. All that the rows of ReadVersion
	// add is in Records.
	RowsVersion, ReadVersion uint64
	// Reruns counts how often the job has dropped its rows, to run all of its records again.
	Reruns uint64
	// Note is RecordCounts.growth_note.
	Note string
}

func newGrowth(spec *volleyv1.JobSpec) Growth {
	if spec.GetSpace().GetMap().GetGrow() == nil || spec.GetDeferred() != nil {
		return Growth{}
	}
	return Growth{RowsVersion: 1}
}

func (g Growth) isEnabled() bool { return g.RowsVersion > 0 }

func (g Growth) hasUnreadRows() bool { return g.ReadVersion < g.RowsVersion }

func (g Growth) snapshot() *journalv1.SnapshotGrowth {
	if !g.isEnabled() {
		return nil
	}
	return &journalv1.SnapshotGrowth{RowsVersion: g.RowsVersion, ReadVersion: g.ReadVersion, Reruns: g.Reruns, Note: g.Note}
}

func readGrowth(m *journalv1.SnapshotGrowth) Growth {
	return Growth{RowsVersion: m.GetRowsVersion(), ReadVersion: m.GetReadVersion(), Reruns: m.GetReruns(), Note: m.GetNote()}
}

func readAddedRecords(j *Job, m *journalv1.SnapshotAddedRecords) error {
	if j != nil && uint64(len(m.GetRecords())) <= TasksWithoutPoint(j).Count {
		j.ownBlankParts()
		j.drawnPoints = append(j.drawnPoints, m.GetRecords()...)
		return nil
	}
	if j == nil || !j.Growth().isEnabled() {
		return errors.New("added records do not follow a map that grows")
	}
	j.records.growth.Records = append(j.records.growth.Records, m.GetRecords()...)
	return nil
}

// inheritedRecords returns the added records with which a new job begins. Its runs of reused tasks must be valid.
func inheritedRecords(jobs *jobTable, op *journalv1.Submit) ([]string, error) {
	const most = 1 << 24 // far above what the API accepts
	m := op.GetSpec().GetSpace().GetMap()
	if !newGrowth(op.GetSpec()).isEnabled() {
		return nil, nil
	}
	seeds, size := m.GetData().GetRecords(), op.GetSize()
	if seeds == 0 || size < seeds || size > min(m.GetGrow().GetMaxRecords(), most) || len(m.GetData().GetLayout()) > 0 {
		return nil, fmt.Errorf("%w: a map that grows from %d to %d records cannot have shards, or %d tasks", ErrInvalid, seeds, m.GetGrow().GetMaxRecords(), size)
	}
	records := make([]string, size-seeds)
	for _, r := range op.GetReuse() {
		from := jobs.byID[r.GetFromJob()]
		for i := max(r.GetFirst(), seeds); i < r.GetFirst()+r.GetCount(); i++ {
			records[i-seeds] = from.addedRecord(r.GetFromFirst() + i - r.GetFirst())
		}
	}
	for _, r := range op.GetAddedRecords() {
		if i := r.GetIndex(); seeds <= i && i < size {
			records[i-seeds] = r.GetFields()
		}
	}
	if n := slices.Index(records, ""); n >= 0 {
		return nil, fmt.Errorf("%w: record %d has no fields", ErrInvalid, seeds+uint64(n))
	}
	return records, nil
}
