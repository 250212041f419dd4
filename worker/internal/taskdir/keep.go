// SPDX-License-Identifier: Apache-2.0

package taskdir

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/volley-batch/volley/internal/data/destination"
	"github.com/volley-batch/volley/internal/sys/atomicfile"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	"github.com/volley-batch/volley/worker/stage"
	"github.com/volley-batch/volley/worker/workdir"
)

const (
	keptPrefix = "volley-kept-"
	keepFor    = 14 * 24 * time.Hour
	// diskShare: the kept directories in one place may fill a tenth of its disk.
	diskShare = 10
	// maxCopyBytes bounds what is copied to a shared home, and what stays there: its quota is not known.
	maxCopyBytes = 10 << 30

	workName = "work"
	// keptLink leads from a data directory to its kept directory. The next worker may get the same data directory.
	keptLink = "kept"
	// pendingName is in a shared kept directory until Keep is done, and summaryName in any afterwards.
	pendingName = "pending"
	summaryName = "summary.json"
)

// keptNameRE matches the names from PlanKeeping.
var keptNameRE = lazyregexp.New(`^` + keptPrefix + `([0-9a-f]{12}-)?[a-z2-7]{12}$`)

// ErrNotMoved is wrapped by the error of Keep if the data directory still has the only copy of what tasks have left.
var ErrNotMoved = errors.New("the files of tasks cannot be moved")

// summary is what Keep has done.
type summary struct {
	Bytes int64
	// Loss says why some files are missing.
	Loss string
}

// PlanKeeping returns the directory to which Keep will move the files of tasks: below shared if that is given and can be
// written, and else beside data. Its name has the id of a project, which may be empty.
func PlanKeeping(project, data, shared string) (kept string, _ error) {
	name := keptPrefix + strings.TrimPrefix(project+"-", "-") + strings.ToLower(rand.Text()[:12])
	kept = filepath.Join(filepath.Dir(data), name)
	if shared != "" {
		if err := WriteJSON(filepath.Join(shared, name, pendingName), nil); err == nil {
			kept = filepath.Join(shared, name)
		}
	}
	return kept, os.Symlink(kept, filepath.Join(data, keptLink))
}

// Keep moves what tasks have left out of the data directory of a worker that has ended or was killed, and removes old
// kept directories.
func Keep(data string) error {
	kept, _ := os.Readlink(filepath.Join(data, keptLink))
	if kept == "" {
		return nil
	}
	paths := pathsToKeep(filepath.Join(data, workName))
	err := moveToKeptDir(data, kept, paths)
	if err != nil && slices.ContainsFunc(paths, mayHaveFiles) {
		return errors.Join(ErrNotMoved, err)
	}
	return err
}

func moveToKeptDir(data, kept string, paths []string) error {
	var disk syscall.Statfs_t
	if err := syscall.Statfs(filepath.Dir(kept), &disk); err != nil {
		return err
	}
	limit := int64(disk.Blocks) * int64(disk.Bsize) / diskShare //nolint:unconvert // the types differ by system
	if filepath.Dir(kept) != filepath.Dir(data) {
		limit = min(limit, maxCopyBytes)
	}
	m := &mover{from: data, to: kept, copyBytes: min(maxCopyBytes, int64(disk.Bavail)*int64(disk.Bsize)/2)} //nolint:unconvert // as above
	_ = os.Mkdir(kept, 0o700)
	if !isOwnDir(kept) {
		return fmt.Errorf("cannot make the directory %s", kept)
	}
	for _, path := range paths {
		m.moveTree(path)
	}
	done := summary{Bytes: m.movedBytes}
	if m.err != nil {
		done.Loss = m.err.Error()
	}
	trimKept(filepath.Dir(kept), limit-done.Bytes)
	_ = os.Remove(filepath.Join(kept, pendingName))
	if m.err == nil {
		if err := os.Remove(kept); err == nil {
			return nil // most runs leave nothing
		}
	}
	return errors.Join(m.err, WriteJSON(filepath.Join(kept, summaryName), done))
}

// stripProject leaves only the files of tasks in the directories of a worker that no longer runs.
func stripProject(work string) {
	inUse := func(string) bool { return false }
	_ = workdir.FreeStablePaths(work, inUse) // only a killed worker leaves any
	workdir.StripAbandoned(work, inUse)
}

// pathsToKeep lists the notes and the directories of failed tasks first, since time or space may run out.
func pathsToKeep(work string) []string {
	stripProject(work)
	paths := []string{workdir.NotesDir(work, "")}
	var jobs []string
	entries, _ := os.ReadDir(work) // none: no task has run
	for _, e := range entries {
		if job, err := strconv.ParseUint(e.Name(), 10, 64); err == nil {
			jobs = append(jobs, filepath.Join(work, e.Name()))
			for _, a := range listNotes(work, job, Failed) {
				paths = append(paths, findDir(work, a))
			}
		}
	}
	return append(paths, jobs...)
}

// mover moves trees from one directory to the same place in another.
type mover struct {
	from, to string
	// copyBytes is how much more may be copied to another disk.
	copyBytes, movedBytes int64
	err                   error // the last
}

func (m *mover) moveTree(top string) {
	if !mayHaveFiles(top) {
		return
	}
	walkFiles(top, func(_ string, info fs.FileInfo) { m.movedBytes += info.Size() })
	if err := m.rename(top); err == nil {
		return
	}
	openFolders(top)
	walkFiles(top, func(path string, info fs.FileInfo) {
		if err := m.moveFile(path, info); err != nil {
			m.err, m.movedBytes = err, m.movedBytes-info.Size()
		}
	})
}

func (m *mover) target(path string) string { return m.to + strings.TrimPrefix(path, m.from) }

func (m *mover) rename(path string) error {
	return errors.Join(os.MkdirAll(filepath.Dir(m.target(path)), 0o755), os.Rename(path, m.target(path)))
}

func (m *mover) moveFile(path string, info fs.FileInfo) error {
	if err := m.rename(path); err == nil {
		return nil
	}
	defer os.Remove(path)
	if link, err := os.Readlink(path); err == nil {
		return os.Symlink(link, m.target(path))
	}
	if info.Size() > m.copyBytes {
		return fmt.Errorf("%s is too large for %s", info.Name(), filepath.Dir(m.to))
	}
	m.copyBytes -= info.Size()
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	return destination.Write(context.Background(), m.target(path), destination.Options{Mode: info.Mode().Perm()}, func(w io.Writer) error {
		_, err := io.Copy(w, file)
		return err
	})
}

// mayHaveFiles reports whether a tree has a regular file, a link, or a folder that cannot be listed.
func mayHaveFiles(top string) (found bool) {
	_ = filepath.WalkDir(top, func(_ string, e fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		found = err != nil || e.Type()&^fs.ModeSymlink == 0
		if found {
			return fs.SkipAll
		}
		return nil
	})
	return found
}

// openFolders lets files be moved out of the folders that a task has closed or made read-only.
func openFolders(top string) {
	root, err := os.OpenRoot(top) // a link of the task must not lead elsewhere
	if err != nil {
		return
	}
	defer root.Close() //nolint:errcheck // no file is open in it
	_ = fs.WalkDir(root.FS(), ".", func(path string, e fs.DirEntry, err error) error {
		if err == nil && e.IsDir() {
			_ = root.Chmod(path, 0o700) // the move reports what stays closed
		}
		return nil
	})
}

// walkFiles calls each for the regular files and links that it can find below top.
func walkFiles(top string, each func(string, fs.FileInfo)) {
	_ = filepath.Walk(top, func(path string, info fs.FileInfo, err error) error {
		if err == nil && info.Mode().Type()&^fs.ModeSymlink == 0 {
			each(path, info)
		}
		return nil
	})
}

// trimKept removes the user's kept directories that are too old, and the oldest of those that exceed room, in bytes.
// Those of the last day stay, since they may be of the same run.
func trimKept(parent string, room int64) {
	var dirs []fs.FileInfo
	entries, _ := os.ReadDir(parent)
	for _, e := range entries {
		if info, err := e.Info(); err == nil && isKeptDir(filepath.Join(parent, e.Name())) {
			dirs = append(dirs, info)
		}
	}
	slices.SortFunc(dirs, func(a, b fs.FileInfo) int { return b.ModTime().Compare(a.ModTime()) })
	for _, info := range dirs {
		dir, age, done := filepath.Join(parent, info.Name()), time.Since(info.ModTime()), summary{}
		_ = readJSON(filepath.Join(dir, summaryName), &done) // none: its worker still runs
		room -= done.Bytes
		if age > keepFor || age > 24*time.Hour && room < 0 && done.Bytes > 0 {
			_ = stage.RemoveAll(dir) // the next worker tries again
		}
	}
}

// isKeptDir reports whether a directory has the name and only the entries that PlanKeeping and Keep give one.
func isKeptDir(dir string) bool {
	if !keptNameRE.MatchString(filepath.Base(dir)) || !isOwnDir(dir) {
		return false
	}
	own := []string{workName, workdir.NotesDir(workName, ""), pendingName, summaryName}
	entries, err := os.ReadDir(dir)
	return err == nil && !slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		return !slices.Contains(own, e.Name()) && !atomicfile.IsTemporary(e.Name())
	})
}

// isOwnDir guards against other users, who can make any name in /var/tmp.
func isOwnDir(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && info.IsDir() && int(info.Sys().(*syscall.Stat_t).Uid) == os.Geteuid()
}
