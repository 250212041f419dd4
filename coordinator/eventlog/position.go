// SPDX-License-Identifier: Apache-2.0

package eventlog

import (
	"cmp"
	"math"
	"strconv"
	"strings"
)

// all stands for every event of a record, or every task of an event.
const all = math.MaxUint64

// Position is a place in the order of events: right behind the one that it names. As text it is "812" for
// the end of journal record 812, "812-3" for the third event of that, and "812-3-17" for task 17 in it.
// The zero value is before all events.
type Position struct{ record, number, task uint64 }

// endOf is the position behind all events of a record.
func endOf(record uint64) Position { return Position{record, all, all} }

// ParsePosition is the reverse of String.
func ParsePosition(text string) (Position, bool) {
	numbers := [3]uint64{0, all, all}
	parts := strings.SplitN(text, "-", len(numbers))
	for i, part := range parts {
		n, err := strconv.ParseUint(part, 10, 63)
		if err != nil {
			return Position{}, false
		}
		numbers[i] = n
	}
	return Position{numbers[0], numbers[1], numbers[2]}, true
}

// String returns the id of the event, or the index of the record, that p is behind.
func (p Position) String() string {
	text := strconv.AppendUint(make([]byte, 0, 32), p.record, 10)
	if p.number != all {
		text = strconv.AppendUint(append(text, '-'), p.number, 10)
	}
	if p.number != all && p.task != all {
		text = strconv.AppendUint(append(text, '-'), p.task, 10)
	}
	return string(text)
}

// OfTask returns the position of one task in the event at p.
func (p Position) OfTask(index uint64) Position { return Position{p.record, p.number, index} }

// Task returns the task that p is behind; false: it is behind a whole event.
func (p Position) Task() (task uint64, ok bool) { return p.task, p.task != all }

// Compare returns -1 if p is before o, 0 if they are equal, and else 1.
func (p Position) Compare(o Position) int {
	return cmp.Or(cmp.Compare(p.record, o.record), cmp.Compare(p.number, o.number), cmp.Compare(p.task, o.task))
}
