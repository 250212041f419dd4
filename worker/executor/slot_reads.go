// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"context"
	"errors"
	"slices"

	"github.com/volley-batch/volley/internal/job/nodefacts"
	"github.com/volley-batch/volley/internal/job/reads"
	"github.com/volley-batch/volley/internal/job/trialfiles"
	"github.com/volley-batch/volley/internal/sys/filerights"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/internal/outputfiles"
	"github.com/volley-batch/volley/worker/internal/taskreads"
	"github.com/volley-batch/volley/worker/stage"
)

// slotReads observes what the processes of a slot read.
type slotReads struct {
	job      *Job
	observer *taskreads.Observer // nil: the job's reads are not recorded
	// isWatching says that a process has begun, and tree is its copy of the project if the slot keeps that.
	isWatching bool
	tree       *stage.Tree
}

func tracksReads(spec *volleyv1.JobSpec) bool {
	return spec.GetProvenance().GetTracking() != nil && spec.GetCompanion() == nil
}

// unobservedReads returns the reads of a task that an earlier agent has started.
func unobservedReads(spec *volleyv1.JobSpec) *volleyv1.Reads {
	if !tracksReads(spec) {
		return untrackedReads(spec)
	}
	unknown := reads.Unknown()
	unknown.NodeFacts = untrackedReads(spec).GetNodeFacts()
	return unknown
}

// untrackedReads returns what any task takes from its node: the variables of the setup.
func untrackedReads(spec *volleyv1.JobSpec) *volleyv1.Reads {
	if !spec.GetProvenance().GetNodeCheck().GetRemote() {
		return nil
	}
	return &volleyv1.Reads{NodeFacts: []*volleyv1.NodeFact{nodefacts.OwnSetup()}}
}

// newRecorderAs lists the folders of a workdir as the user. If the worker cannot act as that, no task starts either.
func newRecorderAs(user *filerights.Rights, spec *volleyv1.JobSpec) (r *taskreads.Recorder) {
	user.Try(func() { r = taskreads.NewRecorder(spec) })
	if r == nil {
		return taskreads.NewRecorder(spec)
	}
	return r
}

// beginTask is called for each task whose job is prepared.
func (r *slotReads) beginTask(p *Processes, t *Task) {
	if r.job != t.job {
		r.observer.Close()
		*r = slotReads{job: t.job}
		if tracksReads(t.Spec) {
			t.job.recorderOnce.Do(func() {
				if t.Spec.GetWorkdir() != "" {
					t.Prepared.inputChecks.files.Changed() // its first check opens every input, which is no task's doing
				}
				t.job.recorder = newRecorderAs(p.cfg.owners.rightsInDirOf(t.job), t.Spec)
				t.job.recorder.Rights = t.Prepared.owner.rights
				t.job.recorder.IsRecordData = t.Prepared.data.IsRecordData
				t.job.recorder.Node = nodefacts.NewRecorder(context.Background(), t.Spec, userOfJob(p, t.job, &outputfiles.Dir{}, "").Call)
				t.job.recorder.Node.AddDroppedVariables(t.Prepared.dropped)
				if t.Prepared.environment.HasFittedTorch() {
					t.job.recorder.Node.AcceptFittedTorch()
				}
			})
			r.observer = p.readMonitor.NewObserver(t.job.recorder)
		}
	}
	t.observer.Store(r.observer)
}

// checkNodeData returns an error if the node has other data than the submitter, and the job does not allow that.
func checkNodeData(t *Task) error {
	if t.job.recorder == nil {
		return nil
	}
	if f := finding.FirstError(t.Spec.GetWarningRules(), t.job.recorder.Node.WarnOfData()); f != nil {
		return errors.New(finding.DescribeError(f))
	}
	return nil
}

// beginProcess is called when its directory and all its other variables are ready.
func (r *slotReads) beginProcess(c *execution, tree *stage.Tree, command *commandBuilder) {
	if r.observer != nil {
		isNewDir := c.attemptDir != "" && (tree == nil || tree != r.tree)
		r.observer.Begin(c.dir, !r.isWatching || isNewDir, command.env)
		r.isWatching, r.tree = true, tree
		if trialfiles.HasTrials(c.task.Spec) && c.task.Spec.GetContainer() == nil { // paths in an image mean other files
			r.observer.BeginTrial(func() taskreads.Trial { return describeTrial(c, command) })
		}
	}
}

func describeTrial(c *execution, command *commandBuilder) taskreads.Trial {
	return taskreads.Trial{Index: c.index, Point: c.parameters, Command: slices.Clone(command.args), Env: slices.Clone(command.env.Env())}
}

// endTask gives a result the reads of its job so far.
func (r *slotReads) endTask(t *Task, result *Result) {
	result.reads = r.observer.Record()
	result.addFinding(r.observer.TakeWarning())
	result.sharedFiles = r.observer.TakeSharedFiles()
	if !tracksReads(t.Spec) {
		result.reads = untrackedReads(t.Spec)
		if t.Prepared != nil && len(t.Prepared.dropped) > 0 {
			result.reads = &volleyv1.Reads{NodeFacts: append(result.reads.GetNodeFacts(), t.Prepared.dropped...)}
		}
	}
	t.observer.Store(nil)
}
