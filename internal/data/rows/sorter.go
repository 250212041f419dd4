// SPDX-License-Identifier: Apache-2.0

package rows

import (
	"bufio"
	"bytes"
	"cmp"
	"container/heap"
	"fmt"
	"io"
	"iter"
	"os"
	"slices"
)

// SorterMemory is a good size for the memory of a Sorter, in bytes.
const SorterMemory = 16 << 20

// Sorter sorts entries by Entry.Record, which may be any number, and keeps the order of equal ones. What
// exceeds its memory goes into a temporary file. It is not safe for concurrent use.
type Sorter struct {
	memory int
	// The entries that are in memory.
	open []byte
	keys []sortKey
	// file has sorted sequences, which end at the offsets ends.
	file *os.File
	ends []int64
}

// sortKey locates an entry in Sorter.open.
type sortKey struct {
	record     uint64
	start, end uint32
}

// keySize is the size of a sortKey in bytes.
const keySize = 16

// NewSorter returns a Sorter that holds about this many bytes. The caller closes it.
func NewSorter(memory int) *Sorter { return &Sorter{memory: memory} }

// Add adds a copy of an entry.
func (s *Sorter) Add(e Entry) error {
	start := len(s.open)
	s.open = Append(s.open, e)
	s.keys = append(s.keys, sortKey{e.Record, uint32(start), uint32(len(s.open))})
	if len(s.open)+len(s.keys)*keySize < s.memory {
		return nil
	}
	if err := s.spill(); err != nil {
		return fmt.Errorf("sort rows in a temporary file: %w", err)
	}
	return nil
}

func (s *Sorter) spill() (err error) {
	if s.file == nil {
		if s.file, err = os.CreateTemp("", "volley-rows-*"); err != nil {
			return err
		}
		// Unlink it at once, so that nothing is left behind however the process ends.
		_ = os.Remove(s.file.Name())
	}
	w := bufio.NewWriterSize(s.file, 256<<10)
	s.writeSorted(w)
	end := int64(len(s.open))
	if n := len(s.ends); n > 0 {
		end += s.ends[n-1]
	}
	s.ends, s.open, s.keys = append(s.ends, end), s.open[:0], s.keys[:0]
	return w.Flush()
}

// writeSorted writes the entries that are in memory to a writer that keeps its errors or has none.
func (s *Sorter) writeSorted(w io.Writer) {
	slices.SortFunc(s.keys, func(a, b sortKey) int { return cmp.Or(cmp.Compare(a.record, b.record), cmp.Compare(a.start, b.start)) })
	for _, k := range s.keys {
		_, _ = w.Write(s.open[k.start:k.end])
	}
}

// Sorted iterates over all entries in order, as Read does. It may be called several times.
func (s *Sorter) Sorted() iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		var parts []io.Reader
		start := int64(0)
		for _, end := range s.ends {
			parts, start = append(parts, io.NewSectionReader(s.file, start, end-start)), end
		}
		last := bytes.NewBuffer(make([]byte, 0, len(s.open)))
		s.writeSorted(last)
		var heads mergeHeap
		for n, part := range append(parts, last) {
			h := &mergeHead{in: newScanner(part), part: n}
			if ok, err := h.advance(); err != nil {
				yield(Entry{}, err)
				return
			} else if ok {
				heads = append(heads, h)
			}
		}
		for heap.Init(&heads); len(heads) > 0 && yield(heads[0].entry, nil); {
			switch ok, err := heads[0].advance(); {
			case err != nil:
				yield(Entry{}, err)
				return
			case ok:
				heap.Fix(&heads, 0)
			default:
				heap.Pop(&heads)
			}
		}
	}
}

// Close frees the temporary file.
func (s *Sorter) Close() {
	if s.file != nil {
		_ = s.file.Close() // its content is not needed
	}
}

// mergeHead is the next entry of a sorted sequence.
type mergeHead struct {
	in    scanner
	part  int
	entry Entry
}

func (h *mergeHead) advance() (ok bool, err error) {
	h.entry, ok, err = h.in.next()
	return ok, err
}

// mergeHeap implements heap.Interface.
type mergeHeap []*mergeHead

func (h *mergeHeap) Len() int      { return len(*h) }
func (h *mergeHeap) Swap(i, j int) { (*h)[i], (*h)[j] = (*h)[j], (*h)[i] }
func (h *mergeHeap) Push(x any)    { *h = append(*h, x.(*mergeHead)) }

func (h *mergeHeap) Less(i, j int) bool {
	a, b := (*h)[i], (*h)[j]
	return a.entry.Record < b.entry.Record || a.entry.Record == b.entry.Record && a.part < b.part
}

func (h *mergeHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
