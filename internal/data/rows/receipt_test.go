// SPDX-License-Identifier: Apache-2.0

package rows

import (
	"bytes"
	"slices"
	"strings"
	"testing"
)

func TestReadExpandsReceipts(t *testing.T) {
	run := Receipt{Part: 1 << 60, FirstRow: 126, Rows: 2, Records: 3, Digest: strings.Repeat("d", 32)}
	stored := Append(nil, Entry{Record: 7, Text: run.AppendTo(nil)})
	stored = Append(stored, Entry{Record: 20, Failed: true, Text: run.AppendTo(nil)}) // an error can be any text
	var records, firstRows []uint64
	joined := run.Slice(0, 0)
	for e, err := range Read(bytes.NewReader(stored)) {
		if err != nil {
			t.Fatal(err)
		}
		records = append(records, e.Record)
		if r, ok := e.Receipt(); ok {
			firstRows = append(firstRows, r.FirstRow)
			if joined, ok = joined.Join(r); !ok {
				t.Errorf("record %d does not continue the run: %+v", e.Record, r)
			}
		}
	}
	if !slices.Equal(records, []uint64{7, 8, 9, 20}) || !slices.Equal(firstRows, []uint64{126, 128, 130}) || joined != run {
		t.Errorf("records %v, rows %v, joined %+v", records, firstRows, joined)
	}
	if _, ok := run.Join(run.Slice(4, 1)); ok {
		t.Error("receipts were joined across a gap")
	}
}

func TestDamagedReceiptIsRefused(t *testing.T) {
	text := Receipt{Part: 5, FirstRow: 300, Rows: 1, Records: 300}.AppendTo(nil)
	damaged := [][]byte{append(slices.Clone(text), 0), Receipt{Records: 1 << 40}.AppendTo(nil)}
	for n := range text {
		damaged = append(damaged, text[:n])
	}
	for _, b := range damaged {
		if r, ok := ParseReceipt(b); ok {
			t.Errorf("%x is read as %+v", b, r)
		}
	}
}
