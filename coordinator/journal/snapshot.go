// SPDX-License-Identifier: Apache-2.0

package journal

import (
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"slices"
	"sync"

	"github.com/hashicorp/raft"
)

// A snapshot file is a snapshotHead followed by the caller's data. The head
// holds the FSM's own state: the epoch against which later records are checked.
// Its index and term are those of the last delivered record; raft's own also
// count entries that are not delivered.
//
// Version 2 also has the cluster's format. While that is 1, version 1 is
// written, which every program reads.
type snapshotHead struct {
	epoch       epoch
	index, term uint64
	format      uint32
}

var headMagic = [7]byte{'v', 'o', 'l', 'l', 'e', 'y', 'S'}

const headLen = 8 + 4*8

func (h snapshotHead) encode() []byte {
	version := byte(1)
	if h.format > baseFormat {
		version = 2
	}
	b := append(make([]byte, 0, headLen+8), headMagic[:]...)
	b = append(b, version)
	for _, v := range [...]uint64{h.epoch.index, h.epoch.term, h.index, h.term} {
		b = binary.LittleEndian.AppendUint64(b, v)
	}
	if version == 2 {
		b = binary.LittleEndian.AppendUint64(b, uint64(h.format))
	}
	return b
}

func readHead(r io.Reader) (h snapshotHead, err error) {
	var b [headLen]byte
	if _, err := io.ReadFull(r, b[:]); err != nil {
		return h, fmt.Errorf("%w: head of the snapshot: %w", ErrCorrupt, err)
	}
	if [7]byte(b[:7]) != headMagic {
		return h, fmt.Errorf("%w: not a journal's snapshot", ErrCorrupt)
	}
	version := b[7]
	if version != 1 && version != 2 {
		return h, fmt.Errorf("snapshot version %d, this program reads 1 and 2; use a newer one", version)
	}
	for i, p := range [...]*uint64{&h.epoch.index, &h.epoch.term, &h.index, &h.term} {
		*p = binary.LittleEndian.Uint64(b[8+8*i:])
	}
	h.format = baseFormat
	if version == 2 {
		if _, err := io.ReadFull(r, b[:8]); err != nil {
			return h, fmt.Errorf("%w: head of the snapshot: %w", ErrCorrupt, err)
		}
		f := binary.LittleEndian.Uint64(b[:])
		if f <= baseFormat || f > math.MaxUint32 {
			return h, fmt.Errorf("%w: head of the snapshot: format %d", ErrCorrupt, f)
		}
		h.format = uint32(f)
	}
	return h, nil
}

// snapshotRequest is a snapshot that the caller has asked for. Raft.mu guards
// pinned and err.
type snapshotRequest struct {
	head  snapshotHead
	write func(io.Writer) error
	done  func(error)
	// pinned is set once the FSM has seen the request, so that proposals may go
	// to raft again.
	pinned bool
	err    error // from the FSM or write; raft would pass on only its text
}

// Persist implements raft.FSMSnapshot.
func (s *snapshotRequest) Persist(sink raft.SnapshotSink) error {
	_, err := sink.Write(s.head.encode())
	if err == nil {
		err = s.write(sink)
	}
	if err != nil {
		s.err = fmt.Errorf("write snapshot: %w", err)
	}
	return err
}

// Release implements raft.FSMSnapshot.
func (s *snapshotRequest) Release() {}

// checkSnapshotMeta compares a snapshot's metadata with its name and head,
// since metadata of early versions has no checksum. Too large an index would
// make raft skip records that the snapshot does not hold.
func checkSnapshotMeta(cfg *RaftConfig, log raft.LogStore, m *raft.SnapshotMeta, head snapshotHead) error {
	var term, index uint64
	if _, err := fmt.Sscanf(m.ID, "%d-%d-", &term, &index); err != nil || term != m.Term || index != m.Index {
		return fmt.Errorf("%w: meta.json says index %d of term %d, the name something else", ErrCorrupt, m.Index, m.Term)
	}
	if head.index > m.Index || head.term > m.Term || head.epoch.index > m.Index {
		return fmt.Errorf("%w: holds record %d, meta.json ends at %d", ErrCorrupt, head.index, m.Index)
	}
	if m.ConfigurationIndex == 0 || m.ConfigurationIndex > m.Index { // raft would never stand for election
		return fmt.Errorf("%w: meta.json has the list of nodes at index %d of %d", ErrCorrupt, m.ConfigurationIndex, m.Index)
	}
	named := func(s raft.Server) bool {
		return string(s.ID) == cfg.NodeID && (s.Suffrage == raft.Voter || !cfg.alone)
	}
	if slices.ContainsFunc(m.Configuration.Servers, named) {
		return nil
	}
	// A node that joined may have received a snapshot from before it joined.
	later, err := lastConfiguration(log, m.Index)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(later.Servers, named) {
		return nil
	}
	return fmt.Errorf("%w: meta.json does not name node %q; if it was removed from the cluster, have it join again with a new directory", ErrCorrupt, cfg.NodeID)
}

// lastConfiguration returns the newest configuration in the log after index;
// empty if there is none.
func lastConfiguration(log raft.LogStore, index uint64) (c raft.Configuration, err error) {
	first, err := log.FirstIndex()
	if err != nil {
		return c, err
	}
	last, err := log.LastIndex()
	if err != nil {
		return c, err
	}
	for i := last; i > index && i >= first && i > 0; i-- {
		var l raft.Log
		if err := log.GetLog(i, &l); err != nil {
			return c, err
		}
		if l.Type == raft.LogConfiguration {
			return raft.DecodeConfiguration(l.Data), nil
		}
	}
	return c, nil
}

// notifyingReader closes done when it is closed.
type notifyingReader struct {
	io.Reader
	under io.Closer // nil: somebody else closes it
	once  sync.Once
	done  chan struct{}
}

// Close implements io.Closer.
func (g *notifyingReader) Close() (err error) {
	g.once.Do(func() {
		close(g.done)
		if g.under != nil {
			err = g.under.Close()
		}
	})
	return err
}

// close is Close for a reader that may be nil.
func (g *notifyingReader) close() error {
	if g == nil {
		return nil
	}
	return g.Close()
}
