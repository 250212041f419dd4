// SPDX-License-Identifier: Apache-2.0

package dataset

// A mark is made after markRecords records or markBytes bytes. At maxMarks every second one is dropped
// and both distances double, so that the index stays below 1 MB however many rows there are.
const (
	markRecords = 32
	markBytes   = 32 << 10
	maxMarks    = 1 << 17
)

// markList chooses the marks of an index. The zero value is ready to use.
type markList struct {
	marks     []mark
	doublings uint
	// Since the last mark, or the start of the file.
	records, bytes uint64
}

// due reports whether the next record should get a mark.
func (l *markList) due() bool {
	return l.records >= markRecords<<l.doublings || l.bytes >= markBytes<<l.doublings
}

// passed counts a record.
func (l *markList) passed(bytes int) { l.records, l.bytes = l.records+1, l.bytes+uint64(bytes) }

func (l *markList) restart() { l.records, l.bytes = 0, 0 }

func (l *markList) add(m mark) {
	l.restart()
	if l.marks = append(l.marks, m); len(l.marks) < maxMarks {
		return
	}
	for i := range maxMarks / 2 {
		l.marks[i] = l.marks[2*i+1]
	}
	l.marks = l.marks[:maxMarks/2]
	l.doublings++
}
