// SPDX-License-Identifier: Apache-2.0

package saver

import (
	"context"
	"fmt"
	"strconv"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/checkpoint"
)

const (
	// DefaultDir and DefaultEvery are checkpoint.dir and checkpoint.every of a job that does not
	// set them.
	DefaultDir   = "checkpoint"
	DefaultEvery = time.Minute
	// ExitRequeue is the exit code by which a task asks to be queued again, as in HTCondor.
	ExitRequeue = 85
)

// Task is what a Saver needs to know of its attempt.
type Task struct {
	// ClusterID is empty if the worker does not know it yet.
	ClusterID string
	JobID     string
	Index     uint64
	Attempt   uint32
	Lease     uint64
	// Spec is read for its checkpoint, metric and timeout.
	Spec *volleyv1.JobSpec
	// WorkDir is the working directory, below Config.WorkRoot.
	WorkDir string
	// HomeDir is where WorkDir will be after the task or its worker has ended; empty: it stays.
	HomeDir string
	// DirName is for the next attempt, see Saver.AwaitDirName; empty: it stays as it is.
	DirName string
	// AttemptFiles are names in the directory where the task starts that no later attempt may find.
	AttemptFiles []string
	// StartSubdir is where the task starts, relative to WorkDir; empty: there.
	StartSubdir string
	// Outputs is nil for a task without any.
	Outputs *Outputs
	// Grace is the time between SIGTERM and SIGKILL.
	Grace time.Duration
	// KnownCheckpoint is the newest checkpoint that the coordinator knows of; 0: none.
	KnownCheckpoint uint64
	// MultiNode is nil unless the task is a rank, whose number is Index.
	MultiNode *MultiNode

	// Signal sends checkpoint.signal to the processes of the task.
	Signal func(name string) error
	// RunHook runs checkpoint.hook beside the task, and returns nil if it ends with 0.
	RunHook func(ctx context.Context, command string) error
}

// HistoryOwner returns the task under whose name the checkpoints are stored. Ranks share one.
func (t *Task) HistoryOwner() (job string, index uint64) {
	if point := t.Spec.GetSweepPoint(); point != nil {
		return strconv.FormatUint(point.GetJob(), 10), point.GetIndex()
	}
	if t.MultiNode != nil {
		return t.JobID, 0
	}
	return t.JobID, t.Index
}

// MultiNode describes the attempt of a multi-node job.
type MultiNode struct {
	// Ranks is their number on all nodes.
	Ranks uint32
	// Fence is the fencing token of the shared history: the same for all ranks, and larger than
	// that of earlier attempts.
	Fence uint64
	// AllHere says that all ranks run on this worker.
	AllHere bool
}

// End says how a task has ended.
type End struct {
	ExitCode int
	// Signalled: a signal has ended the process, and ExitCode is 128 plus its number.
	Signalled bool
	// Completed: it has succeeded without being told to stop.
	Completed bool
	// WorstRank is the least RankEnd of those that share its directory.
	WorstRank RankEnd
	// OutputsStored: its outputs are stored for its result.
	OutputsStored bool
	// NotStarted: there was no process.
	NotStarted bool
	// Lost: how it has ended is not known.
	Lost bool
	// MayStillRun: its processes may be alive, so its directory is left to the next worker process.
	MayStillRun bool
}

// RankEnd says how much of a chance a rank has had to complete its files, whether it was told to stop or not.
type RankEnd int

const (
	// RankKilled also stands for an end that is not known.
	RankKilled RankEnd = iota
	// RankExited is any other status, including that of a shell that the stop signal has ended.
	RankExited
	RankExitedWith0
)

// HistoryName is the name that the checkpoints of a task have in the store.
func HistoryName(cluster, job string, index uint64) string {
	return fmt.Sprintf("%s/%s/%d", cluster, job, index)
}

// sourcesOf lists the checkpoints of other jobs with which the task with this index may begin.
func sourcesOf(spec *volleyv1.JobSpec, cluster string, index uint64) (list []checkpoint.Source) {
	areRanks := spec.GetMultiNode() != nil && spec.GetSweepPoint() == nil
	for _, s := range spec.GetCheckpoint().GetSources() {
		if index < s.GetFirst() || index-s.GetFirst() >= s.GetCount() {
			continue
		}
		from := s.GetFromFirst()
		if !s.GetShared() {
			from += index - s.GetFirst()
		}
		list = append(list, checkpoint.Source{
			History: HistoryName(cluster, s.GetJobId(), from), Number: s.GetNumber(), Required: s.GetRequired(),
			IsFork:   s.GetRequired(), // only checkpoint.from requires its source
			IsShared: s.GetShared() && s.GetCount() > 1 && !areRanks,
		})
	}
	return list
}
