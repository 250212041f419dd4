// SPDX-License-Identifier: Apache-2.0

package saver

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/job/outputpaths"
	"github.com/volley-batch/volley/worker/checkpoint"
	"github.com/volley-batch/volley/worker/internal/outputfiles"
	"github.com/volley-batch/volley/worker/stage"
)

// Outputs are the declared outputs of a task, which are saved and restored with its checkpoints. They are part of
// an unsavedRecord.
type Outputs struct {
	// Subdir is where the paths begin, relative to Task.WorkDir.
	Subdir string             `json:"subdir"`
	Names  []outputpaths.Name `json:"names"`
	// Except are files that belong to one attempt, even if a pattern matches them.
	Except []string `json:"except"`
	// Written is set if all that the task writes is an output.
	Written *Written `json:"written,omitempty"`
}

// Written has the fields of outputfiles.Written.
type Written struct {
	Except []string `json:"except"`
	// IsUnchanged is nil in another process than the one that has started the task.
	IsUnchanged func(top *os.Root, path string) bool `json:"-"`
}

// listWritten returns the written files below Subdir, within the bounds of a result.
func (o *Outputs) listWritten(workDir, checkpointDir string) (names []string) {
	own, _ := filepath.Rel(workDir, checkpointDir) // it is below
	if o.Written == nil || own == "." {
		return nil
	}
	w := outputfiles.Written{
		Dir:   &outputfiles.Dir{Top: workDir, User: func() outputfiles.User { return outputfiles.User{} }},
		Start: o.Subdir, Changed: []string{cmp.Or(o.Subdir, ".")}, IsUnchanged: o.Written.IsUnchanged, Except: append([]string{own}, o.Written.Except...),
	}
	if w.IsUnchanged == nil {
		w.IsUnchanged = stage.UnchangedByMark(workDir)
	}
	files, _ := outputfiles.ChooseWritten(w.List(outputfiles.MaxListed, nil), nil) // the end of the task warns
	for _, f := range files {
		names = append(names, f.GetName())
	}
	return names
}

// forHistory returns nil if o is nil. What is in the checkpoint directory is saved as part of that.
func (o *Outputs) forHistory(workDir, checkpointDir string) *checkpoint.Outputs {
	if o == nil {
		return nil
	}
	dir := filepath.Join(workDir, o.Subdir)
	return &checkpoint.Outputs{Dir: dir, List: func(root *os.Root) []string {
		all := append(outputfiles.ListSoFar(root, o.Names), o.listWritten(workDir, checkpointDir)...)
		return slices.DeleteFunc(all, func(name string) bool {
			return strings.HasPrefix(dir+"/"+name+"/", checkpointDir+"/") || strings.HasPrefix(name, ".volley-") || slices.Contains(o.Except, name)
		})
	}}
}
