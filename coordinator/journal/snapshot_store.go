// SPDX-License-Identifier: Apache-2.0

package journal

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/volley-batch/volley/internal/sys/atomicfile"
)

const (
	snapshotsDir = "snapshots"
	metaFile     = "meta.json"
	stateFile    = "state.bin"
	// sumFile holds the checksum of meta.json, which has the configuration and
	// which raft does not protect. Snapshots of early versions lack it.
	sumFile    = "meta.crc"
	unfinished = ".tmp"
	// spaceCheckBytes is how much of a snapshot is written between checks of the
	// free space.
	spaceCheckBytes = 1 << 20
)

// snapshotStore is raft's file snapshot store, with a checksum on the metadata
// and clean-up after failures. raft keeps the directory and the open file of a
// failed snapshot, so on a full disk each attempt would use up more space.
type snapshotStore struct {
	*raft.FileSnapshotStore
	dir string
	// checkSpace returns an error if there is too little space to write more. May
	// be nil.
	checkSpace func() error
	log        *slog.Logger

	mu sync.Mutex
	// open has the unfinished snapshots that are being written.
	open map[string]bool
}

var _ raft.SnapshotStore = (*snapshotStore)(nil)

func openSnapshots(dir string, room func() error, log *slog.Logger, alone bool) (*snapshotStore, error) {
	files, err := raft.NewFileSnapshotStoreWithLogger(dir, 2, newHclogger(log, alone))
	if err != nil {
		return nil, fmt.Errorf("open snapshots in %s: %w", dir, err)
	}
	s := &snapshotStore{FileSnapshotStore: files, dir: filepath.Join(dir, snapshotsDir), checkSpace: room, log: log, open: map[string]bool{}}
	s.sweep()
	return s, nil
}

// Create implements raft.SnapshotStore.
func (s *snapshotStore) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, at uint64, t raft.Transport) (raft.SnapshotSink, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	sink, err := s.FileSnapshotStore.Create(v, index, term, c, at, t)
	if err != nil {
		s.sweepLocked()
		return nil, fmt.Errorf("begin a snapshot in %s: %w", s.dir, err)
	}
	name := sink.ID() + unfinished
	s.open[name] = true
	file, err := os.OpenFile(filepath.Join(s.dir, name, stateFile), os.O_WRONLY, 0)
	if err != nil {
		err = errors.Join(fmt.Errorf("begin a snapshot in %s: %w", s.dir, err), sink.Cancel())
		delete(s.open, name)
		s.sweepLocked()
		return nil, err
	}
	return &checksummedSink{SnapshotSink: sink, store: s, file: file, left: spaceCheckBytes}, nil
}

// sweep removes unfinished snapshots that are not being written.
func (s *snapshotStore) sweep() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sweepLocked()
}

func (s *snapshotStore) sweepLocked() {
	list, err := os.ReadDir(s.dir)
	for _, e := range list {
		if name := e.Name(); strings.HasSuffix(name, unfinished) && !s.open[name] {
			err = errors.Join(err, os.RemoveAll(filepath.Join(s.dir, name)))
		}
	}
	if err != nil {
		s.log.Warn("journal: cannot remove unfinished snapshots", "directory", s.dir, "error", err)
	}
}

// checkExists verifies that a snapshot's directory has the ID in its metadata,
// by which raft opens it.
func (s *snapshotStore) checkExists(id string) error {
	entries, err := os.ReadDir(s.dir)
	if err != nil {
		return fmt.Errorf("list snapshots: %w", err)
	}
	if !slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == id }) {
		return fmt.Errorf("%w: a %s in %s names snapshot %q, which is not there", ErrCorrupt, metaFile, s.dir, id)
	}
	return nil
}

// checksummedSink writes a snapshot, and a checksum of its metadata.
type checksummedSink struct {
	raft.SnapshotSink
	store *snapshotStore
	// file is a second handle on state.bin, for truncating it. raft leaves its
	// own open after a failed write, and a removed file keeps its space while it
	// is open.
	file *os.File
	left int
	once sync.Once
}

// Write implements io.Writer.
func (k *checksummedSink) Write(b []byte) (int, error) {
	if k.left -= len(b); k.left <= 0 && k.store.checkSpace != nil {
		k.left = spaceCheckBytes
		if err := k.store.checkSpace(); err != nil {
			return 0, err
		}
	}
	return k.SnapshotSink.Write(b)
}

// Close implements raft.SnapshotSink: the snapshot is whole.
func (k *checksummedSink) Close() error {
	err := k.SnapshotSink.Close()
	if err == nil {
		err = writeSum(filepath.Join(k.store.dir, k.ID()))
	}
	return k.cleanUp(err)
}

// Cancel implements raft.SnapshotSink.
func (k *checksummedSink) Cancel() error {
	_ = k.file.Truncate(0) // else flushing the buffer may fail on a full disk
	_ = k.SnapshotSink.Cancel()
	return k.cleanUp(errCancelled)
}

var errCancelled = errors.New("cancelled")

// cleanUp releases the unfinished snapshot. It returns err, unless that is
// errCancelled.
func (k *checksummedSink) cleanUp(err error) error {
	k.once.Do(func() {
		if _, serr := os.Stat(filepath.Join(k.store.dir, k.ID())); errors.Is(serr, fs.ErrNotExist) {
			_ = k.file.Truncate(0) // raft has removed it without closing it
		}
		_ = k.file.Close() // nothing was written through it
		k.store.mu.Lock()
		defer k.store.mu.Unlock()
		delete(k.store.open, k.ID()+unfinished)
		k.store.sweepLocked()
	})
	if errors.Is(err, errCancelled) {
		return nil
	}
	return err
}

// writeSum writes the checksum of a snapshot's metadata beside it.
func writeSum(dir string) error {
	b, err := os.ReadFile(filepath.Join(dir, metaFile))
	if err == nil {
		err = atomicfile.Write(filepath.Join(dir, sumFile), metaSum(b), 0o600)
	}
	if err != nil {
		return fmt.Errorf("note the checksum of a snapshot: %w", err)
	}
	return nil
}

func metaSum(b []byte) []byte { return fmt.Appendf(nil, "%08x\n", crc32.Checksum(b, castagnoli)) }

// checkSum verifies a snapshot's metadata against its checksum, if it has one;
// see sumFile.
func checkSum(dir string, meta []byte) error {
	name := filepath.Join(dir, sumFile)
	want, err := os.ReadFile(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return fmt.Errorf("read the checksum of a snapshot: %w", err)
	case string(want) != string(metaSum(meta)):
		return fmt.Errorf("%w: %s: checksum does not match that in %s", ErrCorrupt, filepath.Join(dir, metaFile), sumFile)
	}
	return nil
}
