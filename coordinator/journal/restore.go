// SPDX-License-Identifier: Apache-2.0

package journal

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/raft"
)

// restorer writes a backup into a new directory. Records keep their indexes and
// terms; only the configurations are replaced, by that of a single node.
type restorer struct {
	dir     string
	servers raft.Configuration
	store   *store
	sink    raft.SnapshotSink
	failure error
	term    uint64
	batch   []*raft.Log
	bytes   int
}

func (t *restorer) head(info BackupInfo) (err error) {
	if t.store, err = openStore(t.dir, func(err error) { t.failure = err }); err != nil {
		return err
	}
	t.store.log = slog.New(slog.DiscardHandler)
	full := make(chan struct{})
	close(full) // fail instead of waiting for space
	t.store.done = full
	t.term = info.SnapshotTerm
	if info.SnapshotIndex == 0 {
		return nil
	}
	snaps, err := openSnapshots(t.dir, nil, t.store.log, true)
	if err != nil {
		return err
	}
	_, trans := raft.NewInmemTransport("restore") // only encodes addresses
	t.sink, err = snaps.Create(raft.SnapshotVersionMax, info.SnapshotIndex, info.SnapshotTerm, t.servers, info.SnapshotIndex, trans)
	return err
}

func (t *restorer) snapshot(piece []byte) error {
	_, err := t.sink.Write(piece)
	return err
}

func (t *restorer) record(l *raft.Log) error {
	switch {
	case l.Type != raft.LogConfiguration:
	case l.Index == 1:
		l.Data = raft.EncodeConfiguration(t.servers)
	default:
		l.Type, l.Data = raft.LogNoop, nil
	}
	t.term = max(t.term, l.Term)
	t.batch = append(t.batch, l)
	t.bytes += len(l.Data)
	if t.bytes < maxAppendBytes && len(t.batch) < maxAppendRecords {
		return nil
	}
	return t.flush()
}

// appendLast adds a record of the caller's after those of the backup, as a leader of the next term would.
func (t *restorer) appendLast(info BackupInfo, last LastRecord) error {
	format, data, err := last(info)
	if err != nil {
		return err
	}
	claim, term := info.LastIndex+1, t.term+1
	for i, l := range []*raft.Log{
		{Extensions: encodeExt(extClaim, newNonce())},
		{Extensions: encodeExt(extFormat, uint64(format))},
		{Extensions: encodeExt(extRecord, claim), Data: data},
	} {
		l.Type, l.Index, l.Term = raft.LogCommand, claim+uint64(i), term
		if err := t.record(l); err != nil {
			return err
		}
	}
	return nil
}

func (t *restorer) flush() error {
	if len(t.batch) == 0 {
		return nil
	}
	err := t.store.StoreLogs(t.batch)
	t.batch, t.bytes = nil, 0
	return err
}

func (t *restorer) finish() error {
	if err := t.flush(); err != nil {
		return err
	}
	if err := t.store.SetUint64([]byte("CurrentTerm"), t.term); err != nil {
		return err
	}
	if t.sink == nil {
		return nil
	}
	sink := t.sink
	t.sink = nil
	return sink.Close() // durable, under its final name
}

func (t *restorer) close() error {
	if t.sink != nil {
		_ = t.sink.Cancel() // the directory is removed
	}
	if t.store == nil {
		return nil
	}
	return t.store.Close()
}

// Restore creates a journal from a backup, in a directory that is missing or
// empty. The result is a cluster of one node, which others can join at addr. It
// is durable when Restore returns; on an error nothing is left.
//
// The other nodes of the old cluster must not be started again: there would be
// two clusters with the same identity.
func Restore(dir, node, addr string, r io.Reader) (info BackupInfo, err error) {
	return RestoreAndAppend(dir, node, addr, r, nil)
}

// LastRecord makes the record that follows those of a backup, and names its format.
type LastRecord func(BackupInfo) (format uint32, data []byte, err error)

// RestoreAndAppend is Restore for a journal that must never be opened without one more record. last may be nil.
func RestoreAndAppend(dir, node, addr string, r io.Reader, last LastRecord) (info BackupInfo, err error) {
	if err := checkNode(node, addr); err != nil {
		return info, fmt.Errorf("restore: %w", err)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return info, fmt.Errorf("restore: %w", err)
	}
	found, err := os.ReadDir(dir)
	if err != nil {
		return info, fmt.Errorf("restore: %w", err)
	}
	found = slices.DeleteFunc(found, func(e os.DirEntry) bool { return strings.HasPrefix(e.Name(), lockFile) }) // left by an earlier attempt
	if len(found) > 0 {
		return info, fmt.Errorf("restore: %s is not empty: name a new directory", dir)
	}
	d := &directory{path: dir, fresh: true}
	if err := d.acquire(); err != nil {
		return info, fmt.Errorf("restore: %w", err)
	}
	to := &restorer{dir: dir, servers: raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(node), Address: raft.ServerAddress(addr)}}}}
	type outcome struct {
		info BackupInfo
		err  error
	}
	result := make(chan outcome, 1)
	go func() { // the store may end this goroutine
		defer close(result)
		info, err := readBackup(r, to)
		if err == nil && last != nil {
			err = to.appendLast(info, last)
		}
		if err == nil {
			err = to.finish()
		}
		result <- outcome{info, err}
	}()
	out, ok := <-result
	if info, err = out.info, out.err; !ok {
		err = to.failure
	}
	err = errors.Join(err, to.close())
	if err == nil {
		err = d.markComplete(node)
	}
	if err != nil {
		for _, name := range []string{logFile, formatFile, "snapshots"} {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, name)))
		}
	}
	if err = errors.Join(err, d.release()); err != nil {
		return info, fmt.Errorf("restore: %w", err)
	}
	return info, nil
}
