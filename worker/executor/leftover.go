// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"context"
	"errors"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/data/bundle"
	"github.com/volley-batch/volley/internal/data/dataset"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/fetch"
	"github.com/volley-batch/volley/worker/records"
)

// Leftover is a report about records that an earlier agent may not have spooled.
type Leftover struct {
	Job, Lease uint64
	Report     *volleyv1.RecordReport
}

// readLeftovers returns what the task of a write-ahead file has reported, also in the results.jsonl of its
// last process. The list is valid despite an error.
func readLeftovers(ctx context.Context, path string, blobs dataset.Blobs, fetched *fetch.Store) ([]Leftover, error) {
	var list []Leftover
	found, err := records.Recover(path, func(r *volleyv1.RecordReport) { list = append(list, Leftover{Report: r}) })
	if err != nil {
		return nil, err
	}
	task := found.Tracker.Task()
	var source records.Source
	if found.NeedsSource() {
		spec := &volleyv1.JobSpec{}
		var set *dataset.Set
		if err = proto.Unmarshal(task.DataSet, spec); err == nil {
			set, err = dataset.Open(ctx, spec, blobs)
		}
		if err == nil {
			set, err = set.OnThisNode(ctx, func(context.Context, *bundle.Index) (string, error) {
				return "", errors.New("the copy of the map's files is not at hand, so its last records run again")
			})
		}
		if err == nil {
			reader := set.NewReader(ctx)
			defer reader.Close() //nolint:errcheck // only read
			reader.SkipFileChecks()
			reader.SetAdded(task.Index, task.AddedRecord)
			if set.NeedsFetching() {
				pathOf := fetched.EarlierPaths(task.Job)
				reader.SetLocalPath(func(number uint64) string { return pathOf(number, objectToFetch(set, number).URL) })
			}
			if set.HasCellFiles() {
				reader.GiveCellPaths()
				found.Tracker.SetCellPaths(reader.CellPaths)
			}
			source = reader
		}
	}
	err = errors.Join(err, found.Finish(source))
	for i := range list {
		list[i].Job, list[i].Lease = task.Job, task.Lease
		if found.HasResult() {
			list[i].Report.Done = nil // the result may be lost, and only a process can make it again
		}
	}
	return slices.DeleteFunc(list, func(l Leftover) bool {
		return len(l.Report.GetDone())+len(l.Report.GetFailed())+len(l.Report.GetRows()) == 0
	}), err
}

// encodeDataSet returns the part of a spec that readLeftovers needs to read the records of a map.
func encodeDataSet(spec *volleyv1.JobSpec) ([]byte, error) {
	m := proto.CloneOf(spec.GetSpace().GetMap())
	m.Data.Identities, m.Data.StatIdentities, m.Data.EarlierRows = nil, nil, nil
	m.Data.Refetched = nil
	m.Data.Keys = nil
	if units := m.Data.Units; units != nil {
		units.Blobs = nil
	}
	if b := m.Data.Bundle; b != nil {
		b.Chunks = nil // the index has them too
	}
	return proto.Marshal(&volleyv1.JobSpec{SubmitDir: spec.GetSubmitDir(), Space: &volleyv1.Space{Kind: &volleyv1.Space_Map{Map: m}}})
}
