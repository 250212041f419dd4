// SPDX-License-Identifier: Apache-2.0

package warm

import "bytes"

// maxWithheldBytes bounds the memory of withheld answers. Beyond it they count, though in doubt.
const maxWithheldBytes = 64 << 20

// withheld stands in for the Records of a queue while answers may belong to other records, and keeps those.
type withheld struct {
	Records
	calls []func()
	bytes int
}

// callBytes is about what an element of withheld.calls takes, without its text.
const callBytes = 64

func (w *withheld) Done(offset uint64, row []byte) {
	row = bytes.Clone(row)
	w.calls, w.bytes = append(w.calls, func() { w.Records.Done(offset, row) }), w.bytes+len(row)+callBytes
}

func (w *withheld) Fail(offset uint64, message string) {
	w.calls, w.bytes = append(w.calls, func() { w.Records.Fail(offset, message) }), w.bytes+len(message)+callBytes
}

// unwrapRecords returns the Records that a queue was made with.
func unwrapRecords(records Records) Records {
	if w, ok := records.(*withheld); ok {
		return w.Records
	}
	return records
}
