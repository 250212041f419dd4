// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"strings"
	"syscall"

	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/worker/internal/outputfiles"
	"github.com/volley-batch/volley/worker/records"
	"github.com/volley-batch/volley/worker/stage"
)

// listPlacedFiles returns the files of Map.places_files that the project of a process lacks, with names from its attemptDir.
func listPlacedFiles(s *Slot, c *execution) (files []dataset.PlacedFile) {
	if !c.ownDir || c.mapTask == nil || !c.mapTask.spec.GetPlacesFiles() {
		return nil
	}
	for record := range records.All(c.runs) {
		for f := range s.prep.data.PlacedFiles(record) {
			f.Name = path.Join(s.prep.startSubdir, f.Name)
			if !stage.Covers(s.projectOf(c), f.Name) {
				files = append(files, f)
			}
		}
	}
	return files
}

// placeRecordFiles makes copies, so that no write reaches the node's cache or the user's original.
func placeRecordFiles(s *Slot, c *execution) error {
	for _, f := range listPlacedFiles(s, c) {
		if err := placeRecordFile(s, c, f); err != nil {
			return fmt.Errorf("copy the file of the record: %w", err)
		}
	}
	return nil
}

func placeRecordFile(s *Slot, c *execution, f dataset.PlacedFile) error {
	source, err := openRecordFile(s, c, f)
	if err != nil {
		return err
	}
	defer source.Close() // only read
	info, err := source.Stat()
	if err != nil {
		return err
	}
	mode := info.Mode().Perm() | 0o600
	if f.IsExecutable {
		mode |= 0o111
	}
	return c.placed.Put(c.attemptDir, f.Name, stage.Section{File: source, Size: info.Size()}, mode, f.Modified)
}

// openRecordFile opens nothing that the task could not read itself.
func openRecordFile(s *Slot, c *execution, f dataset.PlacedFile) (file *os.File, err error) {
	const flags = os.O_RDONLY | syscall.O_NONBLOCK // a pipe may have taken its place
	if f.IsOriginal {
		err = fs.ErrPermission
		userOfSlot(s, c.task.job, &outputfiles.Dir{Shared: true}).Call(func() { file, err = os.OpenFile(f.Path, flags, 0) })
		return file, err
	}
	if f.Path != "" {
		return os.OpenFile(f.Path, flags|syscall.O_NOFOLLOW, 0)
	}
	fetched := s.prep.data.objects
	top, err := os.OpenRoot(fetched.Dir())
	if err != nil {
		return nil, err
	}
	defer top.Close() //nolint:errcheck // only read
	return top.OpenFile(strings.TrimPrefix(fetched.Path(f.Number), fetched.Dir()+"/"), flags, 0)
}

// adoptPlacedFiles is placeRecordFiles for a process that an earlier agent has started.
func adoptPlacedFiles(s *Slot, c *execution) {
	for _, f := range listPlacedFiles(s, c) {
		c.placed.Adopt(f.Name, f.Size, f.Modified)
	}
}

// removePlacedFiles must be called before checking which files the task has left.
func removePlacedFiles(s *Slot, c *execution) {
	if c.ownDir && c.mapTask != nil {
		c.placed.RemoveUnchanged(c.attemptDir, s.projectOf(c))
	}
}

// newUnchangedTest returns outputfiles.Written.IsUnchanged, which other goroutines may call.
func newUnchangedTest(s *Slot, c *execution) func(top *os.Root, name string) bool {
	project := s.projectOf(c)
	placed := c.placed
	return func(top *os.Root, name string) bool {
		return project.IsUnchanged(top, name) || placed.IsUnchanged(top, name)
	}
}
