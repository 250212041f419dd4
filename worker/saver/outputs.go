// SPDX-License-Identifier: Apache-2.0

package saver

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/job/outputpaths"
	"github.com/volley-batch/volley/worker/checkpoint"
	"github.com/volley-batch/volley/worker/internal/outputfiles"
)

// Outputs are the declared outputs of a task, which are saved and restored with its checkpoints. They are part of
// an unsavedRecord.
type Outputs struct {
	// Subdir is where the paths begin, relative to Task.WorkDir.
	Subdir string             `json:"subdir"`
	Names  []outputpaths.Name `json:"names"`
	// Except are files that belong to one attempt, even if a pattern matches them.
	Except []string `json:"except"`
}

// forHistory returns nil if o is nil. What is in the checkpoint directory is saved as part of that.
func (o *Outputs) forHistory(workDir, checkpointDir string) *checkpoint.Outputs {
	if o == nil {
		return nil
	}
	dir := filepath.Join(workDir, o.Subdir)
	return &checkpoint.Outputs{Dir: dir, List: func(root *os.Root) []string {
		return slices.DeleteFunc(outputfiles.ListSoFar(root, o.Names), func(name string) bool {
			return strings.HasPrefix(dir+"/"+name+"/", checkpointDir+"/") || strings.HasPrefix(name, ".volley-") || slices.Contains(o.Except, name)
		})
	}}
}
