// SPDX-License-Identifier: Apache-2.0

package eventlog

import (
	"encoding/binary"
	"hash/crc32"
	"os"
	"path/filepath"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/sys/atomicfile"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

// maxSaved is how many events the file has. It bounds the work after each snapshot.
const maxSaved = 1 << 16

// savedEvents are the last events up to a journal record.
type savedEvents struct {
	record  uint64
	entries []Entry
	// oldest and droppedUntil are as in Log.
	oldest       Position
	droppedUntil int64
}

// keepLast drops all but n entries.
func (s *savedEvents) keepLast(n uint64) {
	if surplus := len(s.entries) - int(n); surplus > 0 {
		last := &s.entries[surplus-1]
		s.oldest, s.droppedUntil, s.entries = last.Position(), last.Time, s.entries[surplus:]
	}
}

// writeFile writes SavedEvents and their CRC-32. It does not sync: to lose the file only loses old events.
func writeFile(path string, s savedEvents) error {
	m := &journalv1.SavedEvents{Record: s.record, Oldest: s.oldest.String(), DroppedUntil: s.droppedUntil}
	for i := range s.entries {
		e := s.entries[i].Saved()
		e.Record, e.Number = s.entries[i].record, s.entries[i].number
		m.Events = append(m.Events, e)
	}
	data, err := proto.Marshal(m)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	if err := atomicfile.RemoveLeftovers(filepath.Dir(path)); err != nil {
		return err
	}
	return atomicfile.WriteNoSync(path, binary.LittleEndian.AppendUint32(data, crc32.ChecksumIEEE(data)), 0o600)
}

// readFile reports false if the file is missing or damaged.
func readFile(path string) (s savedEvents, ok bool) {
	data, err := os.ReadFile(path)
	end, m := len(data)-crc32.Size, &journalv1.SavedEvents{}
	if err != nil || end < 0 || binary.LittleEndian.Uint32(data[end:]) != crc32.ChecksumIEEE(data[:end]) || proto.Unmarshal(data[:end], m) != nil {
		return s, false
	}
	s = savedEvents{record: m.GetRecord(), droppedUntil: m.GetDroppedUntil(), entries: make([]Entry, len(m.GetEvents()))}
	for i, e := range m.GetEvents() {
		s.entries[i] = Entry{state.EventOfSaved(e), e.GetRecord(), e.GetNumber()}
	}
	s.oldest, ok = ParsePosition(m.GetOldest())
	return s, ok
}
