// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"context"
	"fmt"
	"io"
	"iter"
	"os"

	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/sys/filerights"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/fetch"
	"github.com/volley-batch/volley/worker/limit"
	"github.com/volley-batch/volley/worker/records"
	"github.com/volley-batch/volley/worker/stage"
	"github.com/volley-batch/volley/worker/tasksocket"
)

// recordSet is the data of a map, which has either Map.data or Map.manifest. It is immutable.
type recordSet interface {
	// recordsOf returns the records of count tasks from index on.
	recordsOf(index, count uint64) ([]sharding.Run, error)
	// fileName is the name for a file of records.
	fileName() string
	newReader(ctx context.Context) (recordReader, error)
}

// recordReader reads a recordSet. It belongs to one goroutine at a time.
type recordReader interface {
	Point(record uint64) (sharding.Point, error)
	WriteRecords(w io.Writer, records []sharding.Run) error
	// pathsInPlace yields the files of some records that tasks read where they are.
	pathsInPlace(runs []sharding.Run) iter.Seq[string]
	Close() error
}

// dataSet is the recordSet of Map.data.
type dataSet struct {
	*dataset.Set
	files bool // the records are files
	job   *Job
	// objects has the copies of a set that NeedsFetching; else it is nil.
	objects *fetch.Job
	web     *limit.Downloader // nil: no cell has an HTTP URL
}

// openReader returns a reader that has the job's credentials, and knows where objects are fetched to.
func (d dataSet) openReader(ctx context.Context) *dataset.Reader {
	r := d.NewReader(d.job.withCredentials(ctx))
	if d.objects != nil {
		r.SetLocalPath(d.objects.Path)
	}
	r.GiveCellPaths()
	return r
}

// openServer returns a server of the data that has the job's credentials.
func (d dataSet) openServer(ctx context.Context) tasksocket.DataServer {
	return dataset.NewReadServer(d.job.withCredentials(ctx), d.Set)
}

func (d dataSet) recordsOf(index, count uint64) ([]sharding.Run, error) {
	l := d.Layout()
	if index >= l.Tasks() || count > l.Tasks()-index {
		return nil, fmt.Errorf("index %d: the data set has %d shards", index, l.Tasks())
	}
	return l.AppendRecords(nil, l.Positions(index, count)), nil
}

func (d dataSet) fileName() string { return d.RecordsName() }

func (d dataSet) newReader(ctx context.Context) (recordReader, error) {
	return &dataReader{d.openReader(ctx), d.Set}, nil
}

// dataReader reads a dataSet.
type dataReader struct {
	*dataset.Reader
	set *dataset.Set
}

func (r *dataReader) pathsInPlace(runs []sharding.Run) iter.Seq[string] {
	return func(yield func(string) bool) {
		if f, _ := r.set.File(0); f.Path == "" && !r.set.HasCellFiles() {
			return
		}
		for record := range records.All(runs) {
			for path := range r.set.PathsInPlace(record) {
				if !yield(path) {
					return
				}
			}
		}
	}
}

// manifestSet is the recordSet of Map.manifest.
type manifestSet struct {
	manifest *sharding.Manifest
	shards   *sharding.Shards
	dir      string // base of the manifest's relative paths
	rights   *filerights.Rights
}

func (m manifestSet) recordsOf(index, count uint64) ([]sharding.Run, error) {
	run := m.shards.At(index)
	if count > 1 {
		run.Count = m.shards.At(index+count-1).End() - run.First
	}
	if run.Count == 0 {
		return nil, fmt.Errorf("index %d: the data set has %d shards", index, m.shards.Len())
	}
	return []sharding.Run{run}, nil
}

func (m manifestSet) fileName() string {
	switch m.manifest.Format() {
	case volleyv1.MapFormat_MAP_FORMAT_CSV:
		return "records.csv"
	case volleyv1.MapFormat_MAP_FORMAT_JSONL:
		return "records.jsonl"
	default:
		return "records.txt"
	}
}

func (m manifestSet) newReader(context.Context) (recordReader, error) {
	r, err := filerights.Get(m.rights, func() (*sharding.Reader, error) { return m.manifest.Open(m.dir) })
	if err != nil {
		return nil, err
	}
	r.OpenFilesWith(func(name string) (*os.File, error) {
		return m.rights.Open(func() (*os.File, error) { return os.Open(name) })
	})
	return manifestReader{r, m.rights}, nil
}

// manifestReader reads a manifestSet, whose tasks have one run of records.
type manifestReader struct {
	*sharding.Reader
	rights *filerights.Rights
}

func (r manifestReader) Point(record uint64) (sharding.Point, error) {
	rec, err := filerights.Get(r.rights, func() (sharding.Record, error) { return r.Record(record) })
	return rec.Point, err
}

func (r manifestReader) WriteRecords(w io.Writer, records []sharding.Run) error {
	return r.rights.Do(func() error { return sharding.WriteRecords(w, r.Reader, records[0]) })
}

func (r manifestReader) pathsInPlace(runs []sharding.Run) iter.Seq[string] {
	return func(yield func(string) bool) {
		for record := range records.All(runs) {
			if path := r.File(record); path == "" || !yield(path) {
				return
			}
		}
	}
}

// stagedBlobs are the blobs of data sets in the store of inputs.
type stagedBlobs struct{ store *stage.Store }

// Open implements dataset.Blobs.
func (b stagedBlobs) Open(_ context.Context, digest []byte) (*os.File, error) {
	return os.Open(b.store.PathOf(blobInput(digest)))
}

// ReadBundleBlob implements dataset.BundleBlobs for those that are still there.
func (b stagedBlobs) ReadBundleBlob(_ context.Context, digest []byte) ([]byte, error) {
	return readBundleBlobFile(b.store.PathOf(blobInput(digest)))
}

// blobInput describes a blob of a data set as an input.
func blobInput(digest []byte) *volleyv1.Input {
	return &volleyv1.Input{Path: "the data of the map", Digest: digest, Size: stage.UnknownSize, Mode: 0o644}
}
