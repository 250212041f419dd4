// SPDX-License-Identifier: Apache-2.0

package journal

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc64"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"github.com/volley-batch/volley/internal/sys/dirlock"
)

// Verified is what Verify has read.
type Verified struct {
	// Node that the directory belongs to. Empty: it is being created, and
	// nothing was ever acknowledged in it.
	Node string
	// First and Last record of the log; 0: it is empty.
	First, Last uint64
	// Damaged names a damaged record that a snapshot covers, which the next start
	// drops. It wraps ErrCorrupt; nil if there is none.
	Damaged error
	// Bytes is the size of the log file.
	Bytes int64
	// Snapshots, newest first.
	Snapshots []VerifiedSnapshot
	// laterNodes is the last configuration in the log after the newest snapshot,
	// or nil.
	laterNodes []string
}

// VerifiedSnapshot is one snapshot. Err says what is wrong with it.
type VerifiedSnapshot struct {
	ID    string
	Index uint64
	Size  int64
	Err   error
	// nodes of the cluster when it was cut.
	nodes []string
}

// Holder reports whether a process has the directory open, and its PID if that is known, followed by its host
// if that is another machine. It writes nothing.
func Holder(dir string) (pid string, held bool, err error) {
	h, held, err := dirlock.FindHolder(context.Background(), LockPath(dir))
	if h.PID != 0 {
		pid = strings.TrimPrefix(h.String(), "process ")
	}
	return pid, held, err
}

// Verify checks a journal that no process has open, and writes nothing: the
// pages of the log, the checksum and order of all records, and the checksums of
// the snapshots. Errors about damage wrap ErrCorrupt and name the file. Only
// the newest snapshot can cause such an error; older ones report damage in
// their Err.
//
// A process that opens the directory meanwhile may be refused.
func Verify(dir string) (v Verified, err error) {
	fresh, err := v.verifyFormat(dir)
	if err != nil {
		return v, err
	}
	if v.Snapshots, err = Snapshots(dir); err != nil {
		return v, err
	}
	name := filepath.Join(dir, logFile)
	if err := checkLogFile(name); err != nil {
		if fresh {
			return v, nil // killed while it was being created: set aside at the next start
		}
		return v, err
	}
	if fi, err := os.Stat(name); err == nil {
		v.Bytes = fi.Size()
	}
	if err := recoverFault(func() error { return v.verifyLog(name) }); err != nil {
		return v, &fileError{"verify", name, err}
	}
	covered := uint64(0)
	if len(v.Snapshots) > 0 {
		newest := v.Snapshots[0]
		if newest.Err != nil {
			return v, fmt.Errorf("snapshot %s in %s: %w", newest.ID, dir, newest.Err)
		}
		if !slices.Contains(newest.nodes, v.Node) && !slices.Contains(v.laterNodes, v.Node) && !fresh {
			return v, fmt.Errorf("%w: snapshot %s in %s does not name node %q", ErrCorrupt, newest.ID, dir, v.Node)
		}
		covered = newest.Index
	}
	if v.First > covered+1 {
		return v, fmt.Errorf("%w: %s begins with record %d, the newest snapshot ends at %d", ErrCorrupt, name, v.First, covered)
	}
	return v, nil
}

func (v *Verified) verifyFormat(dir string) (fresh bool, err error) {
	name := filepath.Join(dir, formatFile)
	b, err := os.ReadFile(name)
	if errors.Is(err, fs.ErrNotExist) {
		if list, err := Snapshots(dir); err == nil && len(list) > 0 {
			return false, fmt.Errorf("%w: %s is missing beside %d snapshots", ErrCorrupt, name, len(list))
		}
		return true, nil
	}
	if err != nil {
		return false, fmt.Errorf("read journal format: %w", err)
	}
	version, node, _, err := parseFormat(b)
	if err != nil {
		return false, fmt.Errorf("%w: %s: %w", ErrCorrupt, name, err)
	}
	if version != formatVersion {
		return false, fmt.Errorf("%s: format version %d, this program reads %d; use the program that wrote it", name, version, formatVersion)
	}
	v.Node = node
	return false, nil
}

func (v *Verified) verifyLog(name string) (err error) {
	bolt, err := raftboltdb.New(raftboltdb.Options{
		Path: name, BoltOptions: &bbolt.Options{ReadOnly: true, Timeout: time.Second},
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, bolt.Close()) }()
	if v.First, err = bolt.FirstIndex(); err != nil {
		return err
	}
	if v.Last, err = bolt.LastIndex(); err != nil {
		return err
	}
	covered := uint64(0)
	if len(v.Snapshots) > 0 && v.Snapshots[0].Err == nil {
		covered = v.Snapshots[0].Index
	}
	for i := v.First; i != 0 && i <= v.Last; i++ {
		var l raft.Log
		if err := readRecord(bolt, i, &l); err != nil {
			if i <= covered {
				v.Damaged = fmt.Errorf("%s: %w", name, err)
				continue
			}
			return fmt.Errorf("%w (of %d to %d)", err, v.First, v.Last)
		}
		if l.Type == raft.LogConfiguration && i > covered {
			v.laterNodes = nil
			for _, s := range raft.DecodeConfiguration(l.Data).Servers {
				v.laterNodes = append(v.laterNodes, string(s.ID))
			}
		}
	}
	return checkStable(bolt)
}

// Snapshots verifies the snapshots of a directory, newest first. It may be
// called while a process has the journal open: one that is removed meanwhile is
// left out.
func Snapshots(dir string) ([]VerifiedSnapshot, error) {
	entries, err := os.ReadDir(filepath.Join(dir, snapshotsDir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list snapshots: %w", err)
	}
	var list []VerifiedSnapshot
	for _, e := range entries {
		if !e.IsDir() || strings.HasSuffix(e.Name(), unfinished) { // removed at the next start
			continue
		}
		s := VerifiedSnapshot{ID: e.Name()}
		s.Err = s.verify(filepath.Join(dir, snapshotsDir, e.Name()))
		if _, err := os.Stat(filepath.Join(dir, snapshotsDir, e.Name())); errors.Is(err, fs.ErrNotExist) {
			continue
		}
		list = append(list, s)
	}
	slices.SortFunc(list, func(a, b VerifiedSnapshot) int { return compareSnapshots(b.ID, a.ID) })
	return list, nil
}

// compareSnapshots orders by term and index, which the id begins with.
func compareSnapshots(a, b string) int {
	var at, ai, bt, bi uint64
	_, _ = fmt.Sscanf(a, "%d-%d-", &at, &ai)
	_, _ = fmt.Sscanf(b, "%d-%d-", &bt, &bi)
	switch {
	case at != bt && at < bt, at == bt && ai < bi:
		return -1
	case at == bt && ai == bi:
		return strings.Compare(a, b)
	}
	return 1
}

func (s *VerifiedSnapshot) verify(dir string) error {
	b, err := os.ReadFile(filepath.Join(dir, metaFile))
	if err != nil {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	if err := checkSum(dir, b); err != nil {
		return err
	}
	var meta struct {
		raft.SnapshotMeta
		CRC []byte
	}
	if err := json.Unmarshal(b, &meta); err != nil {
		return fmt.Errorf("%w: meta.json: %w", ErrCorrupt, err)
	}
	s.Index = meta.Index
	var term, index uint64
	if _, err := fmt.Sscanf(s.ID, "%d-%d-", &term, &index); err != nil || meta.ID != s.ID || term != meta.Term || index != meta.Index {
		return fmt.Errorf("%w: meta.json says index %d of term %d, the name something else", ErrCorrupt, meta.Index, meta.Term)
	}
	if meta.ConfigurationIndex == 0 || meta.ConfigurationIndex > meta.Index {
		return fmt.Errorf("%w: meta.json has the list of nodes at index %d of %d", ErrCorrupt, meta.ConfigurationIndex, meta.Index)
	}
	for _, m := range meta.Configuration.Servers {
		if m.Suffrage == raft.Voter || len(meta.Configuration.Servers) > 1 {
			s.nodes = append(s.nodes, string(m.ID))
		}
	}
	f, err := os.Open(filepath.Join(dir, stateFile))
	if err != nil {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	defer f.Close()
	sum := crc64.New(crc64.MakeTable(crc64.ECMA))
	if s.Size, err = io.Copy(sum, f); err != nil {
		return fmt.Errorf("read %s: %w", f.Name(), err)
	}
	if s.Size != meta.Size || string(sum.Sum(nil)) != string(meta.CRC) {
		return fmt.Errorf("%w: state.bin: checksum does not match (%d bytes, meta.json says %d)", ErrCorrupt, s.Size, meta.Size)
	}
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return fmt.Errorf("read %s: %w", f.Name(), err)
	}
	head, err := readHead(f)
	if err != nil {
		return err
	}
	if head.index > meta.Index || head.term > meta.Term || head.epoch.index > meta.Index {
		return fmt.Errorf("%w: holds record %d, meta.json ends at %d", ErrCorrupt, head.index, meta.Index)
	}
	return nil
}

// OpenSnapshot opens what the caller of the journal wrote into a snapshot that
// Verify or Snapshots named.
func OpenSnapshot(dir, id string) (io.ReadCloser, error) {
	f, err := os.Open(filepath.Join(dir, snapshotsDir, id, stateFile))
	if err != nil {
		return nil, fmt.Errorf("open snapshot: %w", err)
	}
	if _, err := readHead(f); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}
