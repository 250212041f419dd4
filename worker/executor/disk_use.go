// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/internal/taskdisk"
	"github.com/volley-batch/volley/worker/sandbox"
)

// diskUse is a process that the worker's taskdisk.Guard watches.
type diskUse struct {
	taskdisk.Process
	p    *Processes
	slot int
}

// beginDiskUse is called when a process has started or was adopted.
func beginDiskUse(s *Slot, c *execution, proc process, pid *atomic.Int64) *diskUse {
	t := c.task
	u := &diskUse{p: s.p, slot: s.number}
	u.Process = taskdisk.Process{
		Job: t.Job, IsRank: t.MultiNode != nil, LimitBytes: diskLimitOf(t),
		PID: func() int { return int(pid.Load()) }, TmpDir: u.findTmpDir, Kill: proc.kill,
		IsInput: func(string) bool { return true }, // those of an adopted task are not known yet
	}
	if s.prep != nil {
		u.IsInput = s.projectOf(c).Has
	}
	if t.Spec.GetWorkdir() == "" {
		u.Dir = c.attemptDir
	}
	s.p.diskGuard.Begin(&u.Process)
	return u
}

// diskLimitOf returns bytes; 0: none.
func diskLimitOf(t *Task) int64 {
	if m := t.Spec.GetMultiNode(); m != nil {
		return sharding.RankResources(t.Spec, uint32(t.Index/uint64(max(1, m.GetRanksPerNode())))).GetDiskBytes()
	}
	return t.Spec.GetResources().GetDiskBytes()
}

func (u *diskUse) findTmpDir(pid int) string {
	return sandbox.FindPrivateFiles(u.p.cfg.DataDir, u.slot, pid)
}

// end says who is to blame if the process has failed on a full disk. After waitErr, the process may still run.
func (u *diskUse) end(exit *processExit, waitErr error) taskdisk.Blame {
	blame := u.p.diskGuard.End(&u.Process, exit.Outcome == volleyv1.Outcome_OUTCOME_FAILED)
	if waitErr == nil && (u.p.diskGuard.WasShort() || findDiskExcess(exit.Reason) != "") {
		u.removeTmpFiles()
	}
	return blame
}

// findDiskExcess returns the clause of a reason which says that the task was killed at its resources.disk, or "".
func findDiskExcess(reason string) string {
	for clause := range strings.SplitSeq(reason, "; ") {
		if strings.HasPrefix(clause, why.DiskLimit) {
			return clause
		}
	}
	return ""
}

// removeTmpFiles frees what the sandbox would keep until the slot's next task, which a full disk never lets start.
func (u *diskUse) removeTmpFiles() {
	dir := u.findTmpDir(0)
	entries, _ := os.ReadDir(dir) // there is none without a sandbox
	for _, entry := range entries {
		path := filepath.Join(dir, entry.Name())
		var stat syscall.Stat_t
		if syscall.Lstat(path, &stat) == nil && stat.Uid != 0 { // those of root are the sandbox's mount points
			_ = os.RemoveAll(path) // the sandbox removes the rest
		}
	}
}

// excuseFullDisk turns a failure that is not the task's fault into a kill by its worker, which is not charged.
func excuseFullDisk(t *Task, blame taskdisk.Blame, r *Result) {
	if !blame.Excuses(t.Attempt, t.Spec.GetRetry().GetAttempts()) || t.IsStopped() {
		return
	}
	r.Outcome = volleyv1.Outcome_OUTCOME_KILLED
	r.prependRemark(finding.DiskFullDuringTask.New("", why.DiskFilledByOthers, "cause", "others"))
}

// excuseStartOnFullDisk is for a task whose files could not be put in place. They are gone again, so if the disk is still
// full, it was not their size.
func excuseStartOnFullDisk(p *Processes, t *Task, r *Result) {
	if hasStartError(r, syscall.ENOSPC) && p.Disk.IsFull() {
		p.Disk.Check()
		excuseFullDisk(t, taskdisk.Unknown, r)
	}
}
