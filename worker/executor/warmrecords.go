// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"bytes"
	"slices"

	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/fetch"
	"github.com/volley-batch/volley/worker/records"
	"github.com/volley-batch/volley/worker/warm"
)

// warmRecords are the records of a mapTask as package warm needs them.
type warmRecords struct {
	*records.Tracker
	tasks   sharding.Run // its indexes
	reader  *dataset.Reader
	set     *dataset.Set
	files   bool         // the records are files
	objects *fetch.Claim // nil: they are not objects in S3
	stopped <-chan struct{}
	// hadNonUTF8Name: the name of some file was not UTF-8.
	hadNonUTF8Name bool
}

// newWarmQueue returns the queue of a task's pending records. hasWorked says that the program has done records before.
func newWarmQueue(m *mapTask, hasWorked bool) (*warm.Queue, *warmRecords) {
	t, data := m.task, m.slot.prep.data
	source := &warmRecords{Tracker: m.tracker, tasks: t.indexes(), reader: m.reader, set: data.Set, files: data.files, objects: t.Objects, stopped: t.Stopped()}
	queue := warm.NewQueue(source, m.tracker.Pending(), 0, hasWorked)
	queue.Fetches, queue.Worked = t.Objects != nil || data.IsInS3() || data.FetchesChunks(), &t.job.warmHistory.hasWorked
	queue.LacksErrorColumn = !m.spec.GetData().GetOpenColumns() && !slices.Contains(m.spec.GetData().GetColumns(), "error")
	queue.PiecesAreFiles = m.reader.HasSmallFiles()
	if m.reader.HasPieces() || queue.PiecesAreFiles {
		queue.Pieces = source
	}
	if data.HasCellFiles() {
		queue.NamedFiles = source
	}
	if writesParts(t.Spec) {
		queue.Parts = source
	}
	return queue, source
}

func (w *warmRecords) AppendRecord(dst []byte, offset uint64) ([]byte, error) {
	record := w.Record(offset)
	if err := w.awaitFiles(record); err != nil {
		return dst, err
	}
	if w.files {
		return w.appendFile(dst, record)
	}
	return w.reader.AppendJSON(dst, record)
}

func (w *warmRecords) AppendWithFiles(dst []byte, offset uint64, withFields bool) ([]byte, error) {
	record := w.Record(offset)
	if err := w.awaitFiles(record); err != nil {
		return dst, err
	}
	line := append(dst, `{"__files__":`...)
	separator := byte('{')
	for column, path := range w.reader.CellPaths(record) {
		line = append(sharding.StringValue(column).AppendJSON(append(line, separator)), ':')
		separator = ','
		if path == "" {
			line = append(line, "null"...)
		} else {
			line = sharding.StringValue(path).AppendJSON(line)
		}
	}
	line = append(line, '}')
	if !withFields {
		return append(line, '}'), nil
	}
	start := len(line)
	line, err := w.reader.AppendWrittenJSON(line, record)
	if err != nil {
		return dst, err
	}
	if hasFields := bytes.IndexByte(line[start:], '"') >= 0; !hasFields {
		return append(line[:start], '}'), nil
	}
	line[start] = ','
	return line, nil
}

func (w *warmRecords) appendFile(dst []byte, record uint64) ([]byte, error) {
	line, err := w.reader.AppendJSON(dst, record)
	if err != nil { // it has changed or gone since the submit
		return dst, &warm.RecordError{Err: err}
	}
	if !bytes.Contains(line[len(dst):], []byte(`\ufffd`)) { // which stands for a byte that is not UTF-8
		return line, nil
	}
	file, err := w.reader.Point(record)
	if err != nil {
		return dst, &warm.RecordError{Err: err}
	}
	w.hadNonUTF8Name = w.hadNonUTF8Name || hasNonUTF8Name(file)
	return appendFileRecord(dst, file), nil
}

func (w *warmRecords) AppendPieces(dst []byte, offsets sharding.Run) ([]byte, error) {
	return w.reader.AppendPieces(dst, w.Records([]sharding.Run{offsets})...)
}

func (w *warmRecords) Release(offsets sharding.Run) {
	for offset := offsets.First; w.objects != nil && offset < offsets.End(); offset++ {
		w.releaseObject(offset)
	}
}

func (w *warmRecords) Refetch(offsets []sharding.Run) {
	if w.objects != nil {
		_ = w.objects.Await(w.Records(offsets), w.stopped, func(uint64, error) {}) // AppendRecord meets the errors again
	}
}

func (w *warmRecords) Done(offset uint64, row []byte) {
	w.Tracker.Done(offset, row)
	w.releaseObject(offset)
}

func (w *warmRecords) Fail(offset uint64, message string) {
	w.Tracker.Fail(offset, message)
	w.releaseObject(offset)
}

// awaitFiles blocks until the program can open the files of a record.
func (w *warmRecords) awaitFiles(record uint64) (failure error) {
	if err := w.set.CheckCellFiles(record); err != nil {
		return &warm.RecordError{Err: err}
	}
	if w.objects == nil {
		return nil
	}
	err := w.objects.Await([]sharding.Run{{First: record, Count: 1}}, w.stopped, func(_ uint64, err error) { failure = &warm.RecordError{Err: fetch.ObjectError(err)} })
	if err != nil {
		return err
	}
	return failure
}

func (w *warmRecords) releaseObject(offset uint64) {
	if w.objects != nil {
		w.objects.Release(w.Record(offset))
	}
}
