// SPDX-License-Identifier: Apache-2.0

package journal

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/volley-batch/volley/internal/sys/atomicfile"
	"github.com/volley-batch/volley/internal/sys/dirlock"
)

const (
	lockFile   = "LOCK"
	formatFile = "FORMAT"
	// formatVersion covers all files of the directory, the layout of Extensions
	// and the head of a snapshot.
	formatVersion = 1
)

// directory is a journal's directory, locked.
type directory struct {
	path string
	lock *dirlock.Lock
	// fresh is set if no record was ever acknowledged here.
	fresh bool
	// joining: the node waits to be admitted to a cluster. Its log may be empty.
	joining bool
}

// markJoining is the last line of FORMAT while the node waits to be admitted.
// It must be durable: otherwise a node that lost its log would vote as if it
// still had the records that it acknowledged.
const markJoining = "joining\n"

// openDirectory creates and locks the directory, checks that it is one of this
// version and node, and walks the log file.
//
// FORMAT is written last when a journal is created. Without it, nothing was
// acknowledged yet, and a partial log file may be set aside. With it, a missing
// or empty log file is data loss, although bbolt would treat it as a new
// database.
func openDirectory(path, node string) (_ *directory, err error) {
	if err := os.MkdirAll(path, 0o700); err != nil {
		return nil, fmt.Errorf("create journal directory: %w", err)
	}
	d := &directory{path: path}
	if err := d.acquire(); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			_ = d.release()
		}
	}()
	d.fresh, d.joining, err = d.checkFormat(node)
	if err != nil {
		return nil, err
	}
	if d.lock.WasAbandoned() {
		if err := errors.Join(atomicfile.RemoveLeftovers(path), dirlock.DetachFiles(filepath.Join(path, logFile))); err != nil {
			return nil, fmt.Errorf("take over the journal: %w", err)
		}
	}
	err = checkLogFile(filepath.Join(path, logFile))
	switch {
	case err == nil:
	case !d.fresh:
		return nil, err
	case errors.Is(err, fs.ErrNotExist):
	default:
		// Killed while it was being created.
		name := filepath.Join(path, logFile)
		if err := os.Rename(name, name+".unfinished"); err != nil {
			return nil, fmt.Errorf("set aside an unfinished journal: %w", err)
		}
	}
	return d, nil
}

// LockPath returns the path of the dirlock of the journal in dir.
func LockPath(dir string) string { return filepath.Join(dir, lockFile) }

func (d *directory) acquire() (err error) {
	d.lock, err = dirlock.Acquire(context.Background(), LockPath(d.path), dirlock.Options{})
	if held, ok := errors.AsType[*dirlock.HeldError](err); ok {
		return fmt.Errorf("%w: %s is locked by %s; stop it or use another directory", ErrLocked, d.path, held.Holder)
	}
	return err
}

func (d *directory) release() error {
	if err := d.lock.Release(); err != nil {
		return fmt.Errorf("unlock %s: %w", d.path, err)
	}
	return nil
}

func formatText(node string, joining bool) string {
	text := fmt.Sprintf("volley journal %d\nnode %q\n", formatVersion, node)
	if joining {
		text += markJoining
	}
	return text
}

// checkFormat verifies FORMAT, and reports whether the directory is new and
// whether it has markJoining.
func (d *directory) checkFormat(node string) (fresh, joining bool, err error) {
	name := filepath.Join(d.path, formatFile)
	b, err := os.ReadFile(name)
	if errors.Is(err, fs.ErrNotExist) {
		snaps, err := os.ReadDir(filepath.Join(d.path, "snapshots"))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return false, false, fmt.Errorf("read journal directory: %w", err)
		}
		// raft creates a file there to test permissions, and a kill at that moment
		// leaves it behind.
		snaps = slices.DeleteFunc(snaps, func(e fs.DirEntry) bool { return !e.IsDir() })
		if len(snaps) > 0 {
			return false, false, fmt.Errorf("%w: %s is missing beside %d snapshots", ErrCorrupt, name, len(snaps))
		}
		return true, false, nil
	}
	if err != nil {
		return false, false, fmt.Errorf("read journal format: %w", err)
	}
	version, owner, joining, err := parseFormat(b)
	if err != nil {
		return false, false, fmt.Errorf("%w: %s: %w", ErrCorrupt, name, err)
	}
	if version != formatVersion {
		return false, false, fmt.Errorf("%s: format version %d, this program reads %d; use the program that wrote it", name, version, formatVersion)
	}
	if owner != node {
		return false, false, fmt.Errorf("%s: the journal belongs to node %q, not %q; a node cannot be renamed", name, owner, node)
	}
	return false, joining, nil
}

func parseFormat(b []byte) (version int, node string, joining bool, err error) {
	if _, err := fmt.Sscanf(string(b), "volley journal %d\nnode %q\n", &version, &node); err != nil {
		return 0, "", false, fmt.Errorf("it holds %.40q, which is not a journal format", b)
	}
	joining = string(b) == formatText(node, true)
	if version == formatVersion && !joining && string(b) != formatText(node, false) {
		return 0, "", false, fmt.Errorf("it holds %.80q, which is not a journal format", b)
	}
	return version, node, joining, nil
}

// markIfJoining writes FORMAT with markJoining for a new node that joins a
// cluster. This must precede raft's start, from which on records are
// acknowledged.
func (d *directory) markIfJoining(node string, join bool) error {
	if !d.fresh || !join {
		return nil
	}
	d.joining = true
	return d.markComplete(node)
}

// markComplete writes FORMAT in a new directory and makes its entries durable.
func (d *directory) markComplete(node string) error {
	if !d.fresh {
		return nil
	}
	if err := d.writeFormat(node); err != nil {
		return err
	}
	d.fresh = false
	return nil
}

// clearJoiningMark notes in FORMAT that the node was admitted.
func (d *directory) clearJoiningMark(node string) error {
	d.joining = false
	return d.writeFormat(node)
}

func (d *directory) writeFormat(node string) error {
	if err := atomicfile.Write(filepath.Join(d.path, formatFile), []byte(formatText(node, d.joining)), 0o600); err != nil {
		return fmt.Errorf("write journal format: %w", err)
	}
	return nil
}

func checkLogFile(name string) error {
	f, err := os.Open(name)
	if err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("%w: %w", ErrCorrupt, err)
		}
		return fmt.Errorf("check journal: %w", err)
	}
	defer f.Close()
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return fmt.Errorf("check journal: %w", err)
	}
	if err := checkBolt(f, size); err != nil {
		return fmt.Errorf("%w: %s: %w", ErrCorrupt, name, err)
	}
	return nil
}

// setAside moves the directory's contents into a new subdirectory. FORMAT and
// then the snapshots are moved last, so that an interrupted move is refused at
// open and can be repeated.
func (d *directory) setAside() (string, error) {
	aside := filepath.Join(d.path, "damaged-"+time.Now().UTC().Format("20060102-150405"))
	for n := 2; ; n++ {
		err := os.Mkdir(aside, 0o700)
		if err == nil {
			break
		}
		if !errors.Is(err, fs.ErrExist) {
			return "", err
		}
		aside = fmt.Sprintf("%s-%d", aside, n)
	}
	for _, name := range []string{logFile, logFile + ".unfinished", formatFile, "snapshots"} {
		err := os.Rename(filepath.Join(d.path, name), filepath.Join(aside, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return aside, err
		}
	}
	return aside, atomicfile.SyncPath(d.path)
}
