// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"slices"
	"strconv"
	"time"

	"github.com/volley-batch/volley/internal/job/outputpaths"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/internal/outputfiles"
)

// expandOutputs returns the paths that a task saves, once its parameters are computed.
func expandOutputs(templates *outputpaths.Templates, c *execution) (outputpaths.Paths, error) {
	if sharesFiles(c.task) {
		return expandOutputsOfNode(templates, c)
	}
	paths, err := templates.Expand(outputValues(c, c.index))
	paths.Names = slices.DeleteFunc(paths.Names, func(n outputpaths.Name) bool { return isLeftToMainRank(c, n) })
	return paths, err
}

func outputValues(c *execution, index uint64) outputpaths.Values {
	if point := c.task.Spec.GetSweepPoint(); point != nil { // the outputs are those of the sweep's task
		ofSweep := sharding.IndexAt(c.task.Spec.GetArrayIndexes(), point.GetIndex())
		return outputpaths.Values{Point: c.parameters, Job: strconv.FormatUint(point.GetJob(), 10), Index: ofSweep}
	}
	return outputpaths.Values{Point: c.parameters, Job: c.task.JobID, Index: c.task.IndexAt(index), First: c.records.First}
}

// expandOutputsOfNode returns the names of all ranks that share the directory of c, with the destination of the main rank.
func expandOutputsOfNode(templates *outputpaths.Templates, c *execution) (outputpaths.Paths, error) {
	perNode := uint64(c.task.MultiNode.RanksPerNode)
	paths, err := templates.Expand(outputValues(c, uint64(c.task.MultiNode.MainNode)*perNode))
	paths.Names = nil
	for rank := c.index; err == nil && rank < c.index+perNode; rank++ {
		var ofRank outputpaths.Paths
		ofRank, err = templates.Expand(outputValues(c, rank))
		for _, name := range ofRank.Names {
			if name.HasIndex || rank == c.index {
				paths.Names = append(paths.Names, name)
			}
		}
	}
	return paths, err
}

// isLeftToMainRank reports whether c is another rank of a job without MultiNode.share_files, and does not save a name:
// all ranks would find it, or only one writes it. A sweep's task has only the outputs of the main rank.
func isLeftToMainRank(c *execution, name outputpaths.Name) bool {
	m := c.task.Spec.GetMultiNode()
	if m == nil || m.GetShareFiles() || c.index == uint64(m.GetMainNode())*sharding.RanksPerNode(m) {
		return false
	}
	isOwn := name.HasIndex || (name.Glob != "" && c.ownDir)
	return !isOwn || c.task.Spec.GetSweepPoint() != nil
}

// hasLeftOutFiles reports whether a rank has written into a folder of the outputs that it does not save. Of a
// single file, the main rank has its own version.
func hasLeftOutFiles(o *taskOutputs, c *execution, startedAt time.Time) bool {
	const fileClockLag = 20 * time.Millisecond
	if c.task.MultiNode == nil || !c.ownDir {
		return false
	}
	paths, _ := o.templates.Expand(outputValues(c, c.index)) // they were expanded before
	for _, name := range paths.Names {
		if !isLeftToMainRank(c, name) {
			continue
		}
		files, _ := outputfiles.List(o.dirs[len(o.dirs)-1].Dir, name) // it is only a warning
		for _, saved := range o.files {
			delete(files, saved.GetName())
		}
		for file, info := range files {
			if file != name.Path && info.ModTime().After(startedAt.Add(-fileClockLag)) {
				return true
			}
		}
	}
	return false
}
