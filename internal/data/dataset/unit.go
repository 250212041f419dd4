// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"context"
	"errors"
	"io"
	"iter"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/data/table"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// maxUnitMarks bounds the marks of a shard's own index. A later run reads 1/(2 × that) of the shard for one record.
const maxUnitMarks = 32

// BuiltUnit is a unit that has just been read.
type BuiltUnit struct {
	*volleyv1.Unit
	// Blobs are the contents of those that it names.
	Blobs    [][]byte
	Warnings []*volleyv1.Finding
	// index has all marks.
	index index
}

// buildUnit reads one shard, or identifies the objects of one range. It is Build for these files alone, so the records
// have the identities and keys that an exact plan gives them.
func buildUnit(ctx context.Context, m *volleyv1.Map, at location, cacheDir string, files []listedFile) (_ *BuiltUnit, err error) {
	o := BuildOptions{Keys: true, NoPartitions: true, CopyBytes: -1, CacheDir: cacheDir}
	b := &builder{ctx: ctx, m: m, o: o, at: at, data: &volleyv1.DataSet{}, selected: newSelection(m.GetColumns()), isUnit: true}
	for _, f := range files {
		b.found.add(f)
	}
	b.blobs, err = newBlobFile()
	if err != nil {
		return nil, err
	}
	defer func() { _ = b.blobs.f.Close() }() // a temporary file
	u := &BuiltUnit{Unit: &volleyv1.Unit{Name: at.label(files[0])}}
	isShard := m.GetFormat() == formatSamples
	if isShard {
		u.Unit = describeShard(at, files[0])
	}
	err = b.build(table.Options{Format: table.WebDataset}, isShard)
	if e, ok := errors.AsType[*sharding.Error](err); ok && e.NoRecords {
		return u, nil
	}
	if err != nil {
		return nil, err
	}
	u.Records = b.data.GetRecords()
	u.Identities = b.data.GetIdentities()
	u.Keys = b.data.GetKeys()
	u.Warnings = b.warnings
	u.index = b.index
	if isShard {
		u.Columns = b.sampleColumns
		u.Index = encodeWithFewMarks(b.index)
	} else {
		u.IndexDigest = b.data.GetIndex()
	}
	for _, digest := range BlobsOfUnit(u.Unit) {
		content, err := io.ReadAll(b.blobs.byDigest[string(digest)])
		if err != nil {
			return nil, err
		}
		u.Blobs = append(u.Blobs, content)
	}
	return u, nil
}

// describeShard returns it as an unread unit.
func describeShard(at location, f listedFile) *volleyv1.Unit {
	return &volleyv1.Unit{Name: at.label(f), Etag: f.etag, Size: f.size}
}

// fileOfShard is the inverse of describeShard.
func fileOfShard(at location, u *volleyv1.Unit) listedFile {
	return listedFile{name: strings.TrimPrefix(u.GetName(), at.bucketURL), etag: u.GetEtag(), size: u.GetSize()}
}

func encodeWithFewMarks(x index) []byte {
	all := x.marks
	x.marks = nil
	step := len(all)/maxUnitMarks + 1
	for i := step - 1; i < len(all); i += step {
		x.marks = append(x.marks, all[i])
	}
	return slices.Concat(x.encode()...)
}

// BlobsOfUnit returns the digests of the blobs that a unit names, each once.
func BlobsOfUnit(u *volleyv1.Unit) [][]byte {
	_, digests := BlobsOf(&volleyv1.DataSet{Index: u.GetIndexDigest(), Identities: u.GetIdentities(), Keys: u.GetKeys()})
	return digests
}

// SpecWithUnits returns a copy of a spec whose data set has the records, identities and keys of these units, as that
// of an exact plan would. The units are in the order of their records.
func SpecWithUnits(spec *volleyv1.JobSpec, units []*volleyv1.Unit) *volleyv1.JobSpec {
	spec = proto.CloneOf(spec)
	data := spec.GetSpace().GetMap().GetData()
	data.Records = 0
	for _, u := range units {
		data.Records += u.GetRecords()
		data.Identities = append(data.Identities, u.GetIdentities()...)
		data.Keys = append(data.Keys, u.GetKeys()...)
	}
	return spec
}

// RecordsOfGainedTask returns the records of one task of a unit that a job has gained.
func RecordsOfGainedTask(u *volleyv1.Unit, task uint64) sharding.Run {
	if u.GetRecordsPerTask() == 0 {
		return sharding.Run{First: u.GetFirstRecord(), Count: u.GetRecords()}
	}
	skipped := min((task-u.GetFirstTask())*u.GetRecordsPerTask(), u.GetRecords())
	return sharding.Run{First: u.GetFirstRecord() + skipped, Count: min(u.GetRecordsPerTask(), u.GetRecords()-skipped)}
}

// listGainedTasks yields the records of each task from first to before end. One whose shard is unread has none.
func listGainedTasks(gained []*volleyv1.Unit, first, end uint64) iter.Seq[sharding.Run] {
	byTask := make(map[uint64]*volleyv1.Unit, len(gained))
	for _, u := range gained {
		byTask[u.GetFirstTask()] = u
	}
	return func(yield func(sharding.Run) bool) {
		for task := first; task < end; {
			u := byTask[task]
			for range sharding.TasksOfUnit(u) {
				if !yield(RecordsOfGainedTask(u, task)) {
					return
				}
				task++
			}
		}
	}
}
