// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"cmp"
	"fmt"
	"os"
	"path"
	"syscall"

	"github.com/volley-batch/volley/internal/job/outputpaths"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/internal/outputfiles"
	"github.com/volley-batch/volley/worker/internal/taskdisk"
)

// freeFilledDisk deletes the largest files of an attempt that has filled the disk and failed, and returns a remark if
// it has. Otherwise the retries or tasks of one job would close node after node.
func freeFilledDisk(p *Processes, c *execution, r *Result) *volleyv1.Finding {
	hasFailed := r.Outcome == volleyv1.Outcome_OUTCOME_FAILED || r.Outcome == volleyv1.Outcome_OUTCOME_TIMED_OUT
	isWorkersDir := c.ownDir && !p.cfg.UseBaseEnvOfJobs // in a user's own folder, the user decides
	if !hasFailed || !isWorkersDir || c.disk == nil {
		return nil
	}
	if c.task.Spec.GetResources().GetDiskBytes() == 0 {
		return nil // only a disk limit, of the job or its queue, allows the loss
	}
	debt := p.diskGuard.DebtOf(&c.disk.Process)
	if debt == (taskdisk.Debt{}) {
		return nil
	}
	top := &outputfiles.Dir{Top: c.attemptDir}
	top.User = func() outputfiles.User { return userOfJob(p, c.task.job, top, c.socket) }
	kept, isKnown := findKeptInodes(c, &outputfiles.Dir{Top: top.Top, Start: sharding.StartSubdir(c.task.Spec), User: top.User})
	if !isKnown {
		return nil
	}
	var largest string
	top.Visit(func(dir *os.Root) { largest = debt.DeleteLargest(&c.disk.Process, dir, kept) })
	if largest == "" {
		return nil
	}
	p.log.Warn("deleted the largest files of a failed attempt that has filled the disk", "job", c.task.JobID, "dir", c.attemptDir, "largest", largest)
	message := fmt.Sprintf("it filled the node's disk, so its largest files were deleted, beginning with %q", largest)
	return finding.DiskFullDuringTask.New(largest, message, "cause", "task")
}

// findKeptInodes returns the outputs and checkpoint files in dir. They go by inode, since links may lead to them.
func findKeptInodes(c *execution, dir *outputfiles.Dir) (kept map[uint64]bool, isKnown bool) {
	var names []outputpaths.Name
	if c.task.Spec.GetOutputs() != nil {
		outputs := outputsOfAdopted(*c)
		if outputs == nil || len(outputs.Names) == 0 {
			return nil, false
		}
		names = append(names, outputs.Names...)
	}
	if checkpoint := c.task.Spec.GetCheckpoint(); checkpoint != nil {
		if checkpoint.GetWholeDir() {
			return nil, false
		}
		names = append(names, outputpaths.Name{Path: path.Clean(cmp.Or(checkpoint.GetDir(), "checkpoint"))})
	}
	kept = map[uint64]bool{}
	for _, name := range names {
		files, err := outputfiles.List(dir, name)
		if err != nil {
			return nil, false
		}
		for _, info := range files {
			if stat, ok := info.Sys().(*syscall.Stat_t); ok {
				kept[stat.Ino] = true
			}
		}
	}
	return kept, true
}
