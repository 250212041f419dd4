// SPDX-License-Identifier: Apache-2.0

package delivery

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/sys/dirlock"
	"github.com/volley-batch/volley/internal/sys/statcache"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	filesAtOnce = 16
	lockPause   = 50 * time.Millisecond
)

// ErrSuperseded is the error of a path that a later job of the same name has delivered.
var ErrSuperseded = errors.New("a later job has written some of the same files")

// File is an output on its way into the project.
type File struct {
	*volleyv1.OutputFile
	// Path is absolute. Root is the folder of which the task had a copy, and which Path must not lead out of.
	Path, Root string
	// Writer is the name of the job or step.
	Writer string
	// Original is the identity of the input that tasks got at this path; nil: they got none.
	Original []byte
	// Write replaces the file at a path with the content. It calls beforeRename when only the rename is left.
	Write func(ctx context.Context, path string, beforeRename func() error) error
}

// Request is the delivery of one job or flow.
type Request struct {
	// Dir is the folder of the job file.
	Dir   string
	Job   *volleyv1.Job
	Files []File
	// Watched are the paths in the job's provenance that change by this delivery.
	Watched []string
	// Restores delivers even after a later job.
	Restores bool
}

// Outcome says what Deliver has done. Its paths are absolute.
type Outcome struct {
	// Errors has an element for each of Request.Files; nil: the project has that file now.
	Errors []error
	// WasThere says for each of them that the project had its content already.
	WasThere []bool
	// Outdated are the files of earlier deliveries that are still there, and not part of this one.
	Outdated []string
	// SetAside are the files in AsideDir, which has what any command has replaced for this job.
	SetAside []string
	AsideDir string
}

// deliverer is one call of Deliver.
type deliverer struct {
	ledger   *Ledger
	asideDir string
}

// Deliver puts the files into the project. It may be repeated, and then changes only what is missing or differs.
func Deliver(ctx context.Context, req Request) (out Outcome, _ error) {
	l := ReadLedger(req.Dir, req.Job.GetName())
	if l.IsEmpty() && len(req.Files) == 0 {
		return out, nil
	}
	lock, err := awaitLock(ctx, filepath.Dir(l.path))
	if err != nil {
		return out, err
	}
	defer lock.Release() //nolint:errcheck // it also ends with the process
	l.read()
	out.AsideDir = filepath.Join(l.stateDir, asideName, filepath.Base(req.Job.GetName()+"-"+req.Job.GetId()))
	d := &deliverer{ledger: l, asideDir: out.AsideDir}
	before := maps.Clone(l.stored.Files)
	createdAt := req.Job.GetCreatedAt()
	out.WasThere = make([]bool, len(req.Files))
	out.Errors = make([]error, len(req.Files))
	for i, f := range req.Files {
		if old := before[l.keyOf(f.Path)]; old != nil && old.CreatedAt > createdAt && !req.Restores {
			out.Errors[i] = ErrSuperseded
		} else {
			l.stored.Files[l.keyOf(f.Path)] = announce(f, old, createdAt)
		}
	}
	l.stored.CreatedAt = max(l.stored.CreatedAt, createdAt)
	l.stored.Watched = slices.Compact(slices.Sorted(slices.Values(slices.Concat(l.stored.Watched, req.Watched))))
	if err := l.write(); err != nil {
		return out, err
	}
	var group errgroup.Group
	group.SetLimit(filesAtOnce)
	for i, f := range req.Files {
		if out.Errors[i] != nil {
			continue
		}
		group.Go(func() error {
			out.WasThere[i], out.Errors[i] = d.deliverFile(ctx, f, before[l.keyOf(f.Path)])
			return nil
		})
	}
	_ = group.Wait() // each file has its own error
	for _, key := range slices.Sorted(maps.Keys(before)) {
		if abs := filepath.Join(l.dir, key); l.stored.Files[key] == before[key] && l.IsOutput(abs) {
			out.Outdated = append(out.Outdated, abs)
		}
	}
	out.SetAside = listFiles(d.asideDir)
	return out, cmp.Or(l.write(), context.Cause(ctx))
}

func awaitLock(ctx context.Context, dir string) (*dirlock.Lock, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	if ignore := filepath.Join(dir, "..", ".gitignore"); !exists(ignore) { // a job of a cluster has made this .volley
		_ = os.WriteFile(ignore, []byte("*\n"), 0o600) // git would only list the folder
	}
	for {
		lock, err := dirlock.Acquire(ctx, filepath.Join(dir, "lock"), dirlock.Options{})
		if _, isHeld := errors.AsType[*dirlock.HeldError](err); !isHeld {
			return lock, err
		}
		if err := clock.Sleep(ctx, lockPause); err != nil {
			return nil, err
		}
	}
}

// announce returns the entry that holds while a file is being replaced. old may be nil.
func announce(f File, old *entry, createdAt int64) *entry {
	e := &entry{Versions: []version{{f.GetSize(), f.GetDigest()}}, Writer: f.Writer, CreatedAt: createdAt, Original: f.Original}
	if old == nil {
		e.Existed = exists(f.Path)
		return e
	}
	e.Existed = old.Existed
	for _, v := range old.Versions {
		if !bytes.Equal(v.Digest, f.GetDigest()) {
			e.Versions = append(e.Versions, v)
		}
	}
	if len(e.Versions) == 1 {
		e.Stamp = old.Stamp
	}
	if len(e.Versions) == 1 && f.Original == nil { // the file was deleted, and its result is reused
		e.Original = old.Original
	}
	return e
}

// deliverFile may be called concurrently for different files. old may be nil.
func (d *deliverer) deliverFile(ctx context.Context, f File, old *entry) (wasThere bool, _ error) {
	target, err := resolveTarget(f.Root, f.Path)
	if err != nil || ctx.Err() != nil {
		return false, cmp.Or(err, ctx.Err())
	}
	e := d.ledger.stored.Files[d.ledger.keyOf(f.Path)]
	wanted := &entry{Versions: e.Versions[:1], Stamp: e.Stamp}
	wasThere = wanted.matches(target)
	if wasThere {
		err = addExecuteBits(target, fs.FileMode(f.GetMode()))
	} else {
		// A download may take long, so the file is judged at the last moment.
		err = f.Write(ctx, target, func() error {
			if old.matches(target) && old.Original == nil {
				return nil
			}
			name, _ := filepath.Rel(f.Root, f.Path) // resolveTarget has checked it
			return setAside(ctx, target, filepath.Join(d.asideDir, name))
		})
	}
	if err != nil {
		return false, err
	}
	e.Versions = wanted.Versions
	if info, err := os.Stat(target); err == nil && info.Size() >= stampedBytes {
		e.Stamp = statcache.StampOf(info)
	}
	return wasThere, nil
}

// addExecuteBits is for a task that has only run chmod +x. Other bits depend on the umask of its node.
func addExecuteBits(file string, mode fs.FileMode) error {
	info, err := os.Stat(file)
	if err != nil || (mode&^info.Mode())&0o100 == 0 {
		return err
	}
	return os.Chmod(file, info.Mode()|(mode&0o111))
}
