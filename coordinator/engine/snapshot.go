// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/volley-batch/volley/coordinator/journal"
	"github.com/volley-batch/volley/coordinator/state"
)

// minMovedBytes is how many bytes of outputs must have left the state to make a snapshot due.
const minMovedBytes = 8 << 20

// jobsPerInterval: for each so many jobs in the state, Options.SnapshotRecords more records may come
// between two snapshots. A snapshot takes time for every job, however small, so at a fixed interval
// each record would cost more the more jobs wait.
const jobsPerInterval = 8192

// snapshotRetryDelay is the pause after a failed snapshot.
const snapshotRetryDelay = 10 * time.Second

// snapshotter decides when a snapshot is due, and has it written. The atomic fields are set by the
// journal's goroutine when the write has ended.
type snapshotter struct {
	opts *Options
	boot func() time.Duration

	// wanted: a snapshot is due, and no command is accepted until it has begun.
	wanted bool
	// writing: one is being written.
	writing atomic.Bool
	// retryAt is when the next may be tried after a failure, by the Boot clock.
	retryAt atomic.Int64
	// lastSize is the size of the last snapshot in bytes.
	lastSize atomic.Uint64
}

// due reports whether a snapshot should be written: after enough records or bytes, or when many
// outputs have moved out of the state, which a start would read in vain.
func (sn *snapshotter) due(j journal.Journal, s *state.State) bool {
	if sn.writing.Load() || sn.boot() < time.Duration(sn.retryAt.Load()) {
		return false
	}
	st := j.Stats()
	if s.OutputsMoved() >= max(minMovedBytes, sn.lastSize.Load()) {
		return true
	}
	times := max(sn.lastSize.Load()/sn.opts.SnapshotBytes, 1)
	records := max(times, uint64(s.Jobs()/jobsPerInterval)) * sn.opts.SnapshotRecords
	return st.RecordsSinceSnapshot >= records || st.BytesSinceSnapshot >= times*sn.opts.SnapshotBytes
}

// A replay of less than this takes a few milliseconds, which no snapshot is worth.
const (
	minReplayRecords = 128
	minReplayBytes   = 64 << 10
)

// speedsUpStart reports whether a snapshot would make the next start much quicker. A byte of the journal takes
// longer to read than one of a snapshot, so an eighth of its size is enough.
func (sn *snapshotter) speedsUpStart(j journal.Journal) bool {
	st := j.Stats()
	return st.RecordsSinceSnapshot >= minReplayRecords || st.BytesSinceSnapshot >= max(minReplayBytes, sn.lastSize.Load()/8)
}

// begin freezes the state and has the journal write it in the background, unless a snapshot is
// being written. The state must hold only committed entries.
func (sn *snapshotter) begin(j journal.Journal, s *state.State) error {
	if sn.writing.Load() {
		return nil
	}
	frozen := s.Freeze()
	sn.wanted = false
	sn.writing.Store(true)
	// A failed snapshot is retried after a delay; the log still holds everything. Without the delay
	// there would be one attempt for each commit, and on a nearly full disk each would fill it
	// completely.
	count := byteCounter{}
	err := j.Snapshot(func(w io.Writer) error {
		count.Writer = w
		return frozen.Write(&count)
	}, func(err error) {
		switch {
		case err == nil:
			sn.lastSize.Store(count.n)
		case !errors.Is(err, journal.ErrBusy):
			sn.retryAt.Store(int64(sn.boot() + snapshotRetryDelay))
		}
		sn.writing.Store(false)
	})
	if err != nil {
		sn.writing.Store(false)
	}
	if err != nil && !errors.Is(err, journal.ErrBusy) && !errors.Is(err, journal.ErrEmpty) {
		return fmt.Errorf("snapshot: %w", err)
	}
	return nil
}

// byteCounter counts the bytes of a snapshot.
type byteCounter struct {
	io.Reader
	io.Writer
	n uint64
}

func (c *byteCounter) Read(p []byte) (int, error) {
	n, err := c.Reader.Read(p)
	c.n += uint64(n)
	return n, err
}

func (c *byteCounter) Write(p []byte) (int, error) {
	n, err := c.Writer.Write(p)
	c.n += uint64(n)
	return n, err
}
