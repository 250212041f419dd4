// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/environment"
	"github.com/volley-batch/volley/internal/project"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// watcher handles files that tasks read in place. It makes them part of the
// job's identity, so that changing one reruns the tasks, and warns of those
// that it cannot tell from outputs.
type watcher struct {
	*projectDir
	report *report
	inputs *inputSet
	over   *volleyv1.Map // nil unless the job is a map
	// mapped are the records of a map over files, and their sidecars. They are
	// covered by the digests of the shards.
	mapped map[string]bool
}

const (
	// maxWatchedFiles is the number of files of a directory that are watched
	// individually, by content. Workers check each of them whenever a task
	// ends. A larger directory is watched by names, sizes and times.
	maxWatchedFiles = 200
	// maxListed bounds the entries visited below one directory.
	maxListed = 50_000
	// maxUnwatched bounds the paths named in a warning.
	maxUnwatched = 3
)

// watchDirectory adds the files of a directory that tasks read in place, except
// their outputs. It returns the files that may be either, or the directory
// itself if it is too large.
func (w *watcher) watchDirectory(ctx context.Context, log *project.AccessLog, dir string, n *node, path string) (unwatched []project.Found, err error) {
	var files []string
	var bytes int64
	sum := sha256.New()
	complete, err := w.eachUnwatched(ctx, dir, func(file string, info fs.FileInfo) bool {
		switch log.Role(file, dir) {
		case project.Input:
			files, bytes = append(files, file), bytes+info.Size()
			fmt.Fprintf(sum, "%q %d %d\n", file, info.Size(), info.ModTime().UnixNano())
		case project.Unclear:
			unwatched = append(unwatched, project.Found{Path: file, Why: w.inputs.why})
		case project.Output:
		}
		return true
	})
	switch {
	case !complete:
		return []project.Found{{Path: dir, Why: w.inputs.why}}, err
	case len(files) <= maxWatchedFiles && bytes <= w.o.SnapshotBytes && len(w.inputs.items)+len(files) < w.o.SnapshotFiles:
		for _, file := range files {
			w.inputs.addFile(file, n, path, false)
			w.inputs.markIncidental(file)
		}
	default:
		name, _ := w.inputName(dir)
		w.inputs.items[dir] = &inputItem{abs: dir, name: name, at: n, path: path, size: bytes, why: w.inputs.currentReason(), kind: watchedDirectory, identity: sum.Sum(nil), opened: true, incidental: true}
	}
	return unwatched, nil
}

// eachUnwatched calls visit for each file below top that could be watched and
// is not yet, until visit returns false. It reports whether it visited all of
// them.
func (w *watcher) eachUnwatched(ctx context.Context, top string, visit func(file string, info fs.FileInfo) bool) (complete bool, err error) {
	seen := 0
	complete = true
	err = filepath.WalkDir(top+string(filepath.Separator), func(p string, e fs.DirEntry, err error) error {
		switch seen++; {
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil || seen == 1:
			return nil //nolint:nilerr // tasks cannot read it either
		case seen > maxListed:
			complete = false
			return fs.SkipAll
		case e.IsDir():
			if strings.HasPrefix(e.Name(), ".") || slices.Contains(skippedDirs, e.Name()) || w.isCovered(p, true) || environment.Is(p) {
				return fs.SkipDir
			}
		case !strings.HasPrefix(e.Name(), ".") && !w.isCovered(p, false):
			if info, err := os.Stat(p); err == nil && info.Mode().IsRegular() && !w.isOwnOutput(info) && !visit(p, info) {
				complete = false
				return fs.SkipAll
			}
		}
		return nil
	})
	return complete && err == nil, err
}

// isCovered reports whether a path needs no further watching: it is an input,
// belongs to the records of a map, or is ignored.
func (w *watcher) isCovered(path string, dir bool) bool {
	return w.inputs.items[path] != nil || path == w.jobFile || w.mapped[path] || w.ignore().match(path, dir, false)
}

// warnUnwatched warns of files that tasks may read in place and whose changes
// would go unnoticed.
func (w *watcher) warnUnwatched(ctx context.Context, list []project.Found, n *node, path string) {
	declared := map[string]bool{} // directories for which `inputs` says what matters
	for abs, it := range w.inputs.items {
		for dir := filepath.Dir(abs); it.isDeclared() && !declared[dir]; dir = filepath.Dir(dir) {
			declared[dir] = true
		}
	}
	isUnwatched := func(file string) bool {
		info, err := os.Stat(file)
		if err != nil || w.isCovered(file, info.IsDir()) || w.isOwnOutput(info) || declared[file] || w.inputs.inWatchedDirectory(file) {
			return false
		}
		if !info.IsDir() {
			return true
		}
		complete, _ := w.eachUnwatched(ctx, file, func(string, fs.FileInfo) bool { return false }) // the caller sees the context end
		return !complete
	}
	var names []string
	why := ""
	for _, found := range list {
		if len(names) <= maxUnwatched && slices.ContainsFunc(project.Glob(found.Path), isUnwatched) {
			if names = append(names, w.rel(found.Path)); why == "" {
				why = found.Why
			}
		}
	}
	if len(names) == 0 {
		return
	}
	what := names[0]
	if what == "." {
		what = "the job file's directory"
	}
	message := fmt.Sprintf("%s, %s, is not watched, since tasks may write there: changing it does not rerun tasks", what, why)
	if len(names) > maxUnwatched {
		names = names[:maxUnwatched]
		message += "; the same applies to " + strings.Join(names[1:], ", ") + " and more"
	} else if len(names) > 1 {
		message += "; the same applies to " + strings.Join(names[1:], ", ")
	}
	w.report.warn(n.diag(path, message, "name what tasks read in `inputs`, as in `inputs: ["+strconv.Quote(names[0])+"]`, and what they write in .volleyignore"))
}

// watchSidecars mixes the sidecar files of a map over files into the digests of
// their shards. A sidecar has the record's name with one of endings, like the
// label of an image, or is a companion (project.Companions). Tasks read
// sidecars in place, like the records.
func (w *watcher) watchSidecars(endings []string) {
	if w.over.GetFormat() != volleyv1.MapFormat_MAP_FORMAT_FILES {
		return
	}
	m, err := sharding.ParseManifest(w.over.GetManifest())
	if err != nil {
		return // cannot happen: it was just encoded
	}
	shards, err := sharding.Split(m, w.over.GetShard())
	if err != nil || uint64(len(w.over.GetShardDigests())) != shards.Len()*sharding.DigestSize {
		return // already reported, or too many shards for digests
	}
	r, err := m.Open(w.dir)
	if err != nil {
		return // the data set is changing: the tasks will report it
	}
	defer func() { _ = r.Close() }() // opened for reading
	w.mapped = map[string]bool{}
	for i := range m.Records() {
		w.mapped[r.File(i)] = true
	}
	others, listed := map[string]bool{}, map[string]bool{} // files that are not records; directories already read
	for k := range shards.Len() {
		var marks []byte
		for i, run := uint64(0), shards.At(k); run.First+i < run.End(); i++ {
			record := r.File(run.First + i)
			if dir := filepath.Dir(record); !listed[dir] {
				listed[dir] = true
				entries, _ := os.ReadDir(dir) // it was read a moment ago
				for _, e := range entries {
					if file := filepath.Join(dir, e.Name()); !w.mapped[file] {
						others[file] = true
					}
				}
			}
			if len(others) == 0 {
				continue
			}
			files := project.Companions(record)
			for _, ending := range endings {
				files = append(files, record+ending, strings.TrimSuffix(record, filepath.Ext(record))+ending)
			}
			for _, file := range files {
				if !others[file] {
					continue
				}
				if info, err := os.Stat(file); err == nil && info.Size() > 0 {
					w.mapped[file] = true
					marks = fmt.Appendf(marks, "%q %d %d\n", filepath.Base(file), info.Size(), info.ModTime().UnixNano())
				}
			}
		}
		if digest := w.over.ShardDigests[k*sharding.DigestSize:][:sharding.DigestSize]; marks != nil {
			sum := sha256.Sum256(append(marks, digest...))
			copy(digest, sum[:])
		}
	}
}
