// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash/maphash"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"github.com/volley-batch/volley/internal/job/outputpaths"
	"github.com/volley-batch/volley/internal/sys/filerights"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// unfinishedName is the folder with the marks and with the files that were set aside, where there is no .volley.
const unfinishedName = ".volley-unfinished"

// unfinishedFiles keeps the half-written output of a record from passing for its result, as it would with a program that
// leaves an existing file alone. It is safe for concurrent use.
//
// Before a process starts, each file that the command names for its record, and that does not exist, gets a fileMark, which a
// success removes. The next process for that name sets the file aside, if the mark shows that it was written while the process
// ran, and not since. In doubt it stays. Marks lie in the job's folder, so that they also speak to other jobs and to other
// workers that see the file. They are locked while their process runs.
type unfinishedFiles struct {
	spec   *volleyv1.JobSpec
	files  []*outputpaths.CommandFile
	rights *filerights.Rights
	// top is the job's folder, and folder has the marks.
	top, folder string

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
	files := slices.DeleteFunc(outputpaths.GuessCommandFiles(spec, os.Getenv), func(f *outputpaths.CommandFile) bool {
		return !f.HasPlaceholder() || !f.MayBeLeftUnfinished()
	})
	top := cmp.Or(spec.GetWorkdir(), spec.GetSubmitDir())
	if len(files) == 0 || top == "" {
		return nil
	}
	u := &unfinishedFiles{spec: spec, files: files, rights: rights, top: top, folder: filepath.Join(top, unfinishedName), seed: maphash.MakeSeed()}
	if _, err := rights.Stat(filepath.Join(top, ".volley")); err == nil {
		u.folder = filepath.Join(top, ".volley", "unfinished")
	}
	return u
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

// markPath depends neither on the job nor on where its folder is. It differs for a map whose records are such files.
func (u *unfinishedFiles) markPath(file *outputpaths.CommandFile, target string) string {
	name := strings.TrimPrefix(target, filepath.Clean(u.top)+"/")
	sum := sha256.Sum256(fmt.Appendf(nil, "%t %s", file.IsWholeValue(), name))
	return filepath.Join(u.folder, fmt.Sprintf("%x", sum[:16]))
}

// begin precedes the process of c, and returns a sentence for each file that it has set aside. u may be nil.
func (u *unfinishedFiles) begin(s *Slot, c *execution) (marks []*fileMark, notes []string, err error) {
	if u == nil || c.records.Count != 1 {
		return nil, nil, nil
	}
	for target, markPath := range u.findTargets(c.parameters, c.task.IndexAt(c.index)) {
		mark, isLeftOver := u.openMark(markPath, target)
		if mark == nil {
			continue
		}
		if isLeftOver && u.isShared(s.p.ctx, s.prep.data, target) {
			u.rights.Try(func() { u.removeMark(mark) })
			continue
		}
		marks = append(marks, mark)
		if isLeftOver {
			aside, err := filerights.Get(u.rights, func() (string, error) { return u.setAside(target) })
			if err != nil {
				return marks, notes, fmt.Errorf("set aside %s, which an attempt has left unfinished: %w", target, err)
			}
			notes = append(notes, fmt.Sprintf("an earlier attempt has left %s unfinished, which is now %s", target, aside))
		}
		mark.begin()
	}
	return marks, notes, nil
}

// findTargets returns the paths of the marks of a record, by those of its files. Two spellings of a name share one.
func (u *unfinishedFiles) findTargets(point sharding.Point, index uint64) map[string]string {
	markPaths := map[string]string{}
	for _, file := range u.files {
		if target := u.pathOf(file, point, index); target != "" {
			markPaths[target] = u.markPath(file, target)
		}
	}
	return markPaths
}

// adopt returns the marks that an earlier agent has made for the process of c. u may be nil.
func (u *unfinishedFiles) adopt(s *Slot, c *execution) (marks []*fileMark) {
	if u == nil || len(c.runs) != 1 || c.runs[0].Count != 1 {
		return nil
	}
	point, err := s.matchingReader().Point(c.runs[0].First)
	if err != nil {
		return nil
	}
	for target, markPath := range u.findTargets(point, c.task.IndexAt(c.index)) {
		u.rights.Try(func() {
			if mark := u.readMark(markPath, target); mark != nil {
				mark.isAdopted = true
				marks = append(marks, mark)
			}
		})
	}
	for _, mark := range marks {
		mark.startRenewing()
	}
	return marks
}

// openMark returns no mark for a file that is there, unless a process which did not succeed has left it as it is.
func (u *unfinishedFiles) openMark(markPath, target string) (mark *fileMark, isLeftOver bool) {
	u.rights.Try(func() {
		if _, err := os.Lstat(target); errors.Is(err, fs.ErrNotExist) {
			if f := u.lockMark(markPath, os.O_CREATE); f != nil {
				mark = &fileMark{file: f, target: target}
			}
			return
		}
		mark = u.readMark(markPath, target)
		if mark == nil {
			return
		}
		isLeftOver = mark.ownsTarget()
		if !isLeftOver {
			u.removeMark(mark)
			mark = nil
		}
	})
	return mark, isLeftOver
}

// readMark locks a mark that exists, and returns nil if there is no whole one to be had.
func (u *unfinishedFiles) readMark(markPath, target string) *fileMark {
	f := u.lockMark(markPath, 0)
	if f == nil {
		return nil
	}
	mark := &fileMark{file: f, target: target}
	if mark.read() != nil {
		u.removeMark(mark)
		return nil
	}
	return mark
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
func (u *unfinishedFiles) end(marks []*fileMark, r *Result) {
	for _, mark := range marks {
		mark.stopRenewing()
		u.rights.Try(func() {
			switch {
			case r.Abandoned, r.Lost && !mark.isAdopted: // it may still write, so the lease decides
				mark.close()
			case (r.Lost || !r.succeeded()) && mark.noteEnd(r):
				mark.close()
			default:
				u.removeMark(mark)
			}
		})
	}
}

func (u *unfinishedFiles) removeMark(mark *fileMark) {
	mark.close()
	_ = os.Remove(mark.file.Name())
	if filepath.Base(u.folder) == unfinishedName {
		_ = syscall.Rmdir(u.folder) // it stays unless it is empty
	}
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
