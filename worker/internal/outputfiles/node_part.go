// SPDX-License-Identifier: Apache-2.0

package outputfiles

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/volley-batch/volley/internal/data/filelist"
	"github.com/volley-batch/volley/internal/job/outputpaths"
	"github.com/volley-batch/volley/internal/text/finding"
)

// GivenFile, in the directory where ranks start, has the modification times of the outputs with which they began. It is
// a file since another worker process may save the outputs.
const GivenFile = ".volley-given-outputs"

// NoteGiven records the outputs that a checkpoint or the project has put into dir, before any process starts there.
func NoteGiven(dir *Dir, names []outputpaths.Name) error {
	times := listModified(dir, names)
	if len(times) == 0 {
		return nil
	}
	text, err := json.Marshal(times)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(filepath.Join(dir.Top, dir.Start, GivenFile), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	return errors.Join(err, f.Close())
}

// listModified returns the modification times of the files that the names have, in Unix nanoseconds.
func listModified(dir *Dir, names []outputpaths.Name) map[string]int64 {
	times := map[string]int64{}
	for _, name := range names {
		files, _ := List(dir, name) // saving them reports it
		for file, info := range files {
			times[file] = info.ModTime().UnixNano()
		}
	}
	return times
}

// findUntouched returns the files that are as NoteGiven saw them.
func findUntouched(dir *Dir, names []outputpaths.Name) (_ map[string]bool, err error) {
	var given map[string]int64
	dir.Visit(func(root *os.Root) {
		f, openErr := root.OpenFile(GivenFile, os.O_RDONLY|syscall.O_NONBLOCK, 0)
		if openErr == nil { // else there were none
			defer f.Close()
			err = json.NewDecoder(io.LimitReader(f, 8*filelist.MaxBytes)).Decode(&given)
		}
	})
	untouched := map[string]bool{}
	for name, modified := range listModified(dir, names) {
		if was, ok := given[name]; ok && was == modified {
			untouched[name] = true
		}
	}
	return untouched, err
}

// SaveNodePart is Saver.Save for one of several nodes whose outputs are united. Only the main node stores what all were given.
// None copies to the job's `to`, where its part would mix with an earlier result if another node failed.
func SaveNodePart(ctx context.Context, s *Saver, dir *Dir, paths outputpaths.Paths, isMain bool) (*filelist.NodePart, error) {
	untouched, err := findUntouched(dir, paths.Names)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", GivenFile, err)
	}
	part := &filelist.NodePart{Given: slices.Sorted(maps.Keys(untouched))}
	for _, name := range paths.Names {
		switch {
		case s.SkipMissing, name.Glob != "", hasPath(dir, name.Path):
		case name.HasIndex: // no other node has this name
			return nil, missingError(name.Path)
		default:
			part.Missing = append(part.Missing, name.Path)
			warnOfTemporaryName(s, dir, name.Path)
		}
	}
	unsaved := untouched
	if isMain {
		unsaved = nil
	}
	if isMain && paths.Destination(paths.Names[0].Path) != "" {
		s.warnOfCopy(errors.New("it has only a part of the files"))
	}
	s.SkipMissing = true
	part.Files, err = s.saveSome(ctx, dir, outputpaths.Paths{Names: paths.Names}, unsaved)
	if err != nil {
		return nil, err
	}
	if len(part.Prepend(nil)) > filelist.MaxBytes {
		return nil, filelist.ErrTooMany
	}
	return part, nil
}

func hasPath(dir *Dir, name string) bool {
	err := fs.ErrNotExist
	dir.Visit(func(root *os.Root) { _, err = root.Lstat(name) })
	return !errors.Is(err, fs.ErrNotExist)
}

// warnOfTemporaryName is for a program that leaves it to rank 0 to rename a folder to which all nodes have written.
func warnOfTemporaryName(s *Saver, dir *Dir, name string) {
	folder, base := filepath.Split(name)
	for _, temporary := range []string{base + ".tmp", base + "_tmp", base + "-tmp", base + ".partial", "tmp-" + base, "tmp_" + base} {
		if hasPath(dir, folder+temporary) {
			message := fmt.Sprintf("the outputs lack %s: with multiNode.shareFiles, one rank on each node has to rename it", folder+temporary)
			s.warning.Store(finding.NodeOutputsMissing.New(folder+temporary, message))
		}
	}
}
