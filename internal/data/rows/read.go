// SPDX-License-Identifier: Apache-2.0

package rows

import (
	"bufio"
	"errors"
	"io"
	"iter"
)

// maxText bounds the text of an entry that is read, so that damage cannot exhaust memory.
const maxText = 256 << 20

// Read is ReadRuns with an entry for each record of a receipt.
func Read(from io.Reader) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		var text []byte
		for e, err := range ReadRuns(from) {
			receipt, isReceipt := e.Receipt()
			if !isReceipt {
				if !yield(e, err) {
					return
				}
				continue
			}
			for n := range receipt.Records {
				text = receipt.Slice(n, 1).AppendTo(text[:0])
				if !yield(Entry{Record: e.Record + n, Text: text}, nil) {
					return
				}
			}
		}
	}
}

// ReadRuns iterates over the entries of a sequence as they are stored. An entry's text is valid until the next one.
// An error is the last element.
func ReadRuns(from io.Reader) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		in := newScanner(from)
		for {
			e, ok, err := in.next()
			if !ok && err == nil || !yield(e, err) || err != nil {
				return
			}
		}
	}
}

// scanner reads a sequence of entries.
type scanner struct{ *bufio.Scanner }

func newScanner(from io.Reader) scanner {
	s := bufio.NewScanner(from)
	s.Buffer(make([]byte, 32<<10), maxText)
	s.Split(func(data []byte, atEOF bool) (int, []byte, error) {
		_, rest, err := Cut(data)
		switch n := len(data) - len(rest); {
		case err == nil:
			return n, data[:n], nil
		case atEOF && len(data) > 0:
			return 0, nil, err
		}
		return 0, nil, nil
	})
	return scanner{s}
}

// next returns false at the end.
func (s scanner) next() (e Entry, ok bool, err error) {
	if !s.Scan() {
		if errors.Is(s.Err(), bufio.ErrTooLong) {
			return e, false, ErrDamaged
		}
		return e, false, s.Err()
	}
	e, _, err = Cut(s.Bytes())
	return e, err == nil, err
}
