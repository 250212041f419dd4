// SPDX-License-Identifier: Apache-2.0

package inventory

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/volley-batch/volley/internal/data/rows"
	"github.com/volley-batch/volley/sharding"
)

func encodeReceipts(receipts ...ReceiptRun) []byte {
	var list ReceiptList
	for _, r := range receipts {
		list.Add(r)
	}
	return bytes.Join(list.Encode(), nil)
}

// drawReceipts returns receipts for records below 110, most of whose rows follow each other.
func drawReceipts(t *rapid.T) (receipts []ReceiptRun) {
	var last rows.Receipt
	for range rapid.IntRange(0, 20).Draw(t, "receipts") {
		last = last.Slice(last.Records, rapid.Uint64Range(1, 10).Draw(t, "records"))
		switch rapid.IntRange(0, 9).Draw(t, "break") {
		case 0:
			last.Rows = rapid.Uint64Range(0, 3).Draw(t, "rows")
		case 1:
			last.Part++
		case 2:
			last.FirstRow++
		}
		receipts = append(receipts, ReceiptRun{rapid.Uint64Range(0, 100).Draw(t, "first"), last})
	}
	return receipts
}

func TestGroupsSayWhatTheirReceiptsDo(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		receipts := drawReceipts(t)
		held := sharding.NewSet(sharding.Run{Count: 200})
		for _, row := range rapid.SliceOf(rapid.Uint64Range(0, 200)).Draw(t, "lost rows") {
			held.RemoveRange(row, 1)
		}
		var all, withRows, want []ReceiptRun
		for _, r := range receipts {
			want = slices.AppendSeq(want, r.WithRowsIn(held))
		}
		err := EachGroup(encodeReceipts(receipts...), 110, func(group ReceiptGroup) {
			all = slices.AppendSeq(all, group.Runs())
			for part := range group.WithRowsIn(held) {
				withRows = slices.AppendSeq(withRows, part.Runs())
			}
		})
		if err != nil || !slices.Equal(all, receipts) {
			t.Fatalf("read %v, %v; want %v", all, err, receipts)
		}
		if !slices.Equal(withRows, want) {
			t.Fatalf("with rows: %v, want %v", withRows, want)
		}
	})
}

func TestShuffledRecordsMakeFewGroups(t *testing.T) {
	const records = 50_000
	var want, got []ReceiptRun
	for row, record := range rand.New(rand.NewPCG(1, 2)).Perm(records) {
		want = append(want, ReceiptRun{uint64(record), rows.Receipt{Part: 7, FirstRow: uint64(row), Rows: 1, Records: 1}})
	}
	encoded := encodeReceipts(want...)
	groups := 0
	err := EachGroup(encoded, records, func(group ReceiptGroup) {
		got = slices.AppendSeq(got, group.Runs())
		groups++
	})
	if err != nil || !slices.Equal(got, want) {
		t.Fatalf("the receipts differ; error: %v", err)
	}
	if groups > 20 || len(encoded) > 4*records {
		t.Errorf("%d groups in %d bytes", groups, len(encoded))
	}
}

func TestDamagedListIsRefused(t *testing.T) {
	first := encodeReceipts(ReceiptRun{3, rows.Receipt{Part: 7, Rows: 1, Records: 2}})
	continued := func(text string) []byte { return rows.Append(slices.Clone(first), rows.Entry{Text: []byte(text)}) }
	for name, entries := range map[string][]byte{
		"cut off":             first[:len(first)-1],
		"nothing to continue": continued("+\x01\x01")[len(first):],
		"no count":            continued("+\x01"),
		"half a number":       continued("+\x81"),
		"unknown record":      continued("+\x0a\x01"),
		"run past the end":    continued("+\x09\x02"),
	} {
		t.Run(name, func(t *testing.T) {
			err := EachGroup(entries, 10, func(group ReceiptGroup) { t.Errorf("got %v", group) })
			if !errors.Is(err, rows.ErrDamaged) {
				t.Errorf("error: %v", err)
			}
		})
	}
}

func FuzzEachGroup(f *testing.F) {
	receipt := rows.Receipt{Part: 7, Rows: 2, Records: 3}
	f.Add(encodeReceipts(ReceiptRun{50, receipt}, ReceiptRun{9, receipt.Slice(3, 1)}))
	f.Fuzz(func(t *testing.T, entries []byte) {
		_ = EachGroup(entries, 100, func(group ReceiptGroup) {
			for r := range group.Runs() {
				if r.Records == 0 || r.RecordRun().End() > 100 {
					t.Fatalf("a map of 100 records has %v", r)
				}
			}
		})
	})
}
