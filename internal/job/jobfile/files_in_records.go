// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"cmp"
	"context"
	"encoding/binary"
	"os"
	"path/filepath"
	"strings"

	"github.com/volley-batch/volley/internal/data/rows"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// maxRecordsChecked is how many records of a table are searched for the name of a file.
	maxRecordsChecked = 1000
	// maxFieldDepth is how deep in a record such names are found.
	maxFieldDepth = 3
)

// noteRecordsChange sets Provenance.records_changed_at, unless the records may stand for data that nothing
// watches: then all of them run again after a new result of a dependency.
func noteRecordsChange(ctx context.Context, spec *volleyv1.JobSpec, data *mapData) {
	p := spec.GetProvenance()
	if p == nil || data.set.IsRemote() {
		return
	}
	p.RecordsChangedAt = data.built.ModifiedAt
	if spec.GetSpace().GetMap().GetFormat() == volleyv1.MapFormat_MAP_FORMAT_FILES {
		return
	}
	if states, err := statFilesInRecords(ctx, spec, data, maxRecordsChecked); err != nil || len(states) > 0 {
		p.RecordsChangedAt = 0
	}
}

// watchFilesInRecords makes the files that a record names part of its identity: a job may write another mask, and
// report the same path for it.
func watchFilesInRecords(ctx context.Context, spec *volleyv1.JobSpec, data *mapData) error {
	states, err := statFilesInRecords(ctx, spec, data, data.set.Records())
	if err != nil {
		return err
	}
	return data.built.AddToIdentities(ctx, states)
}

// statFilesInRecords returns the sizes and times of the files that the first records name, by record.
func statFilesInRecords(ctx context.Context, spec *volleyv1.JobSpec, data *mapData, records uint64) (map[uint64][]byte, error) {
	states, dir := map[uint64][]byte{}, cmp.Or(spec.GetWorkdir(), spec.GetSubmitDir())
	return states, visitPathsInRecords(ctx, data, records, func(record uint64, path string) {
		if !filepath.IsAbs(path) {
			path = filepath.Join(dir, path)
		}
		if data.set.HasCellFile(path) {
			return // it counts for its record already
		}
		if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() {
			states[record] = binary.AppendVarint(binary.AppendVarint(states[record], info.Size()), info.ModTime().UnixNano())
		}
	})
}

// visitPathsInRecords calls visit for each text in the first records that may be a path.
func visitPathsInRecords(ctx context.Context, data *mapData, records uint64, visit func(record uint64, path string)) (err error) {
	if data.set.HasSamples() {
		return nil
	}
	r := data.set.NewReader(ctx)
	defer func() { _ = r.Close() }() // opened for reading
	var record []byte
	for i := range min(records, data.set.Records()) {
		if record, err = r.AppendJSON(record[:0], i); err != nil {
			return err
		}
		visitPathsInJSON(string(record), maxFieldDepth, func(path string) { visit(i, path) })
	}
	return nil
}

func visitPathsInJSON(value string, depth int, visit func(path string)) {
	switch {
	case depth < 0 || !strings.Contains(value, `"`):
	case value[0] == '{':
		members, _ := rows.AppendMembers(nil, value)
		for _, m := range members {
			visitPathsInJSON(m.Value, depth-1, visit)
		}
	case value[0] == '[':
		for _, element := range rows.AppendElements(nil, value) {
			visitPathsInJSON(element, depth-1, visit)
		}
	default:
		if path := rows.Unquote(value); mayBePath(path) {
			visit(path)
		}
	}
}
