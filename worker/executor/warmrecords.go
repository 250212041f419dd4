// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"github.com/volley-batch/volley/internal/dataset"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/fetch"
	"github.com/volley-batch/volley/worker/records"
	"github.com/volley-batch/volley/worker/warm"
)

// warmRecords are the records of a mapTask as package warm needs them.
type warmRecords struct {
	*records.Tracker
	reader  *dataset.Reader
	files   bool         // the records are files
	objects *fetch.Claim // nil: they are not objects in S3
	stopped <-chan struct{}
}

func (w *warmRecords) AppendRecord(dst []byte, offset uint64) ([]byte, error) {
	record := w.Record(offset)
	if w.objects != nil {
		if err := w.awaitObject(record); err != nil {
			return dst, err
		}
	}
	dst, err := w.reader.AppendJSON(dst, record)
	if err != nil && w.files { // it has changed or gone since the submit
		err = &warm.RecordError{Err: err}
	}
	return dst, err
}

func (w *warmRecords) Done(offset uint64, row []byte) {
	w.Tracker.Done(offset, row)
	w.releaseObject(offset)
}

func (w *warmRecords) Fail(offset uint64, message string) {
	w.Tracker.Fail(offset, message)
	w.releaseObject(offset)
}

func (w *warmRecords) awaitObject(record uint64) (failure error) {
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
