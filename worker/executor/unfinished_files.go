// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"syscall"

	"github.com/volley-batch/volley/internal/job/outputpaths"
	"github.com/volley-batch/volley/internal/sys/filerights"
	"github.com/volley-batch/volley/internal/sys/plainfile"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// unfinishedName is the folder with the marks and with the files that were set aside, where there is no .volley.
const unfinishedName = ".volley-unfinished"

// unfinishedFiles keeps the half-written output of a record from passing for its result, as it would with a program that
// leaves an existing file alone. It is safe for concurrent use.
//
// Before a process starts, each file that the command names for its record, and that does not exist, gets a mark. A success
// removes the mark, and any other end writes the file's size and time into it. The next process for that name sets the file
// aside, unless it has changed since. An empty mark is that of a process whose worker was killed. Marks lie in the job's
// folder, so that they also speak to other jobs and to other workers that see the file. They are locked while their process runs.
type unfinishedFiles struct {
	spec   *volleyv1.JobSpec
	files  []*outputpaths.CommandFile
	rights *filerights.Rights
	folder string

	seed       maphash.Seed
	sharedOnce sync.Once
	shared     map[uint64]bool // hashes of the paths that several records name; nil: not known
}

// newUnfinishedFiles returns nil if the command of a map names no file for a single record.
func newUnfinishedFiles(spec *volleyv1.JobSpec, rights *filerights.Rights) *unfinishedFiles {
	m := spec.GetSpace().GetMap()
	if sharding.HasManyRecords(m.GetShard()) || m.GetServe() || spec.GetCheckpoint() != nil {
		return nil
	}
	files := slices.DeleteFunc(outputpaths.FindCommandFiles(spec).Files, func(f *outputpaths.CommandFile) bool { return !f.HasPlaceholder() || f.IsSave() })
	top := cmp.Or(spec.GetWorkdir(), spec.GetSubmitDir())
	if len(files) == 0 || top == "" {
		return nil
	}
	u := &unfinishedFiles{spec: spec, files: files, rights: rights, folder: filepath.Join(top, unfinishedName), seed: maphash.MakeSeed()}
	if _, err := rights.Stat(filepath.Join(top, ".volley")); err == nil {
		u.folder = filepath.Join(top, ".volley", "unfinished")
	}
	return u
}

// fileMark is the open, locked mark of a file that a process may create.
type fileMark struct {
	*os.File
	target string
}

// pathOf returns "" for a file in the task's own directory, which no later attempt finds.
func (u *unfinishedFiles) pathOf(file *outputpaths.CommandFile, point sharding.Point, index uint64) string {
	name := file.Path(point, func(dst []byte, name string) ([]byte, bool) {
		return strconv.AppendUint(dst, index, 10), name == nameIndex
	})
	switch {
	case filepath.IsAbs(name):
		return filepath.Clean(name)
	case name == "" || u.spec.GetWorkdir() == "":
		return ""
	}
	return filepath.Join(u.spec.GetWorkdir(), name)
}

// markPath differs for another job that has the file as its input.
func (u *unfinishedFiles) markPath(file *outputpaths.CommandFile, target string) string {
	sum := sha256.Sum256([]byte(u.spec.GetName() + "\x00" + file.String() + "\x00" + target))
	return filepath.Join(u.folder, fmt.Sprintf("%x", sum[:16]))
}

// begin precedes the process of c, and returns a sentence for each file that it has set aside. u may be nil.
func (u *unfinishedFiles) begin(s *Slot, c *execution) (marks []fileMark, notes []string, err error) {
	if u == nil || c.records.Count != 1 {
		return nil, nil, nil
	}
	for _, file := range u.files {
		target := u.pathOf(file, c.parameters, c.task.IndexAt(c.index))
		if target == "" {
			continue
		}
		mark, isLeftOver := u.openMark(file, target)
		if mark.File == nil {
			continue
		}
		if isLeftOver && u.isShared(s.p.ctx, s.prep.data, target) {
			u.end([]fileMark{mark}, &Result{})
			continue
		}
		marks = append(marks, mark)
		if !isLeftOver {
			continue
		}
		aside, err := filerights.Get(u.rights, func() (string, error) { return u.setAside(target) })
		if err != nil {
			return marks, notes, fmt.Errorf("set aside %s, which an attempt has left unfinished: %w", target, err)
		}
		notes = append(notes, fmt.Sprintf("an earlier attempt has left %s unfinished, which is now %s", target, aside))
		_ = mark.Truncate(0) // else the next file looks changed, and stays
	}
	return marks, notes, nil
}

// adopt returns the marks that an earlier agent has made for the process of c. u may be nil.
func (u *unfinishedFiles) adopt(s *Slot, c *execution) (marks []fileMark) {
	if u == nil || len(c.runs) != 1 || c.runs[0].Count != 1 {
		return nil
	}
	point, err := s.matchingReader().Point(c.runs[0].First)
	if err != nil {
		return nil
	}
	for _, file := range u.files {
		target := u.pathOf(file, point, c.task.IndexAt(c.index))
		u.rights.Try(func() {
			if f := u.lockMark(u.markPath(file, target), 0); f != nil {
				marks = append(marks, fileMark{f, target})
			}
		})
	}
	return marks
}

// openMark returns no mark for a file that is there, unless a process which did not succeed has left it as it is.
func (u *unfinishedFiles) openMark(file *outputpaths.CommandFile, target string) (mark fileMark, isLeftOver bool) {
	mark.target = target
	u.rights.Try(func() {
		info, err := os.Lstat(target)
		if errors.Is(err, fs.ErrNotExist) {
			mark.File = u.lockMark(u.markPath(file, target), os.O_CREATE|os.O_TRUNC)
			return
		}
		if err != nil {
			return
		}
		if mark.File = u.lockMark(u.markPath(file, target), 0); mark.File == nil {
			return
		}
		left, err := io.ReadAll(io.LimitReader(mark, 64))
		isAsLeft := len(left) == 0 || string(left) == describeVersion(info)
		if isLeftOver = err == nil && info.Mode().IsRegular() && isAsLeft; !isLeftOver {
			u.removeMark(mark)
			mark.File = nil
		}
	})
	return mark, isLeftOver
}

// lockMark returns nil if the mark cannot be had, or a running process has it.
func (u *unfinishedFiles) lockMark(path string, flags int) *os.File {
	const maxTries = 10 // another slot may remove the empty folder
	for range maxTries {
		f, err := os.OpenFile(path, flags|os.O_RDWR|syscall.O_NOFOLLOW, 0o666)
		if err == nil && errors.Is(syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB), syscall.EWOULDBLOCK) {
			_ = f.Close()
			return nil
		}
		if flags&os.O_CREATE == 0 || !errors.Is(err, fs.ErrNotExist) {
			return f
		}
		if err := os.Mkdir(u.folder, 0o777); err != nil && !errors.Is(err, fs.ErrExist) {
			break
		}
	}
	return nil
}

// end follows the process, which has ended with r.
func (u *unfinishedFiles) end(marks []fileMark, r *Result) {
	for _, mark := range marks {
		u.rights.Try(func() {
			mayStillWrite := r.Lost || r.Abandoned
			if !mayStillWrite && (r.succeeded() || !plainfile.IsTaken(mark.target)) {
				u.removeMark(mark)
				return
			}
			if info, err := os.Lstat(mark.target); err == nil && !mayStillWrite {
				_, _ = mark.WriteAt([]byte(describeVersion(info)), 0) // an empty mark will do
			}
			_ = syscall.Flock(int(mark.Fd()), syscall.LOCK_UN) // a process that is being started may have a copy of the descriptor
			_ = mark.Close()
		})
	}
}

func (u *unfinishedFiles) removeMark(mark fileMark) {
	_ = mark.Close()
	_ = os.Remove(mark.Name())
	if filepath.Base(u.folder) == unfinishedName {
		_ = syscall.Rmdir(u.folder) // it stays unless it is empty
	}
}

func describeVersion(info fs.FileInfo) string {
	return fmt.Sprintf("%20d %20d", info.Size(), info.ModTime().UnixNano())
}

// setAside moves a file into a new folder: in u.folder, or beside the file if that is on another disk.
func (u *unfinishedFiles) setAside(target string) (aside string, err error) {
	for _, parent := range []string{u.folder, filepath.Dir(target)} {
		prefix := "attempt-"
		if parent != u.folder {
			prefix = unfinishedName + "-"
		}
		var dir string
		if dir, err = os.MkdirTemp(parent, prefix); err != nil {
			continue
		}
		aside = filepath.Join(dir, filepath.Base(target))
		if err = os.Rename(target, aside); err == nil {
			break
		}
		_ = syscall.Rmdir(dir)
	}
	return aside, err
}

// isShared reports whether the command may name a path for several records. The first call reads all records.
func (u *unfinishedFiles) isShared(ctx context.Context, data dataSet, target string) bool {
	u.sharedOnce.Do(func() { u.shared = u.findSharedPaths(ctx, data) })
	return u.shared == nil || u.shared[maphash.String(u.seed, target)]
}

// findSharedPaths returns nil if not all records can be read, as in a crawl.
func (u *unfinishedFiles) findSharedPaths(ctx context.Context, data dataSet) map[uint64]bool {
	if u.spec.GetSpace().GetMap().GetGrow() != nil {
		return nil
	}
	reader := data.openReader(ctx)
	defer func() { _ = reader.Close() }() // only read
	reader.SkipFileChecks()
	shared := map[uint64]bool{}
	firstRecords := map[uint64]uint64{}
	for record := range data.Records() {
		point, err := reader.Point(record)
		if err != nil {
			return nil
		}
		for _, file := range u.files {
			hash := maphash.String(u.seed, u.pathOf(file, point, record))
			if first, isTaken := firstRecords[hash]; !isTaken {
				firstRecords[hash] = record
			} else if first != record {
				shared[hash] = true
			}
		}
	}
	return shared
}
