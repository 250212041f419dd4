// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/aws/awsid"
	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

const (
	statePending   = volleyv1.JobState_JOB_STATE_PENDING
	stateRunnable  = volleyv1.JobState_JOB_STATE_RUNNABLE
	stateStarting  = volleyv1.JobState_JOB_STATE_STARTING
	stateRunning   = volleyv1.JobState_JOB_STATE_RUNNING
	stateSucceeded = volleyv1.JobState_JOB_STATE_SUCCEEDED
	stateFailed    = volleyv1.JobState_JOB_STATE_FAILED
)

// statusNames has AWS Batch's name of each state.
var statusNames = [...]string{"", "SUBMITTED", "PENDING", "RUNNABLE", "STARTING", "RUNNING", "SUCCEEDED", "FAILED"}

func countsByState(c *volleyv1.Counts) [len(statusNames)]uint64 {
	return [...]uint64{0, c.GetSubmitted(), c.GetPending(), c.GetRunnable(), c.GetStarting(), c.GetRunning(), c.GetSucceeded(), c.GetFailed()}
}

func hasEnded(s volleyv1.JobState) bool { return s == stateSucceeded || s == stateFailed }

// describedJob is what all views of one job in a response share.
type describedJob struct {
	*volleyv1.Job
	dependsOn   []*volleyv1.Dependency
	explanation *volleyv1.ExplainJobResponse // may be nil
	template    *jobTemplate
	// readAt is when the coordinator has described it, in Unix milliseconds; 0: not known.
	readAt int64
	// waitReason is the explanation as a status reason; empty until one is needed.
	waitReason string
	// uuid is its id in AWS Batch; empty until a jobWriter needs it.
	uuid string
	// sharedMembers is the JSON that all its details have; nil until the first is written.
	sharedMembers []byte
}

// jobView is what AWS Batch calls a job: a plain job, the parent or a child of an array, a multi-node job or one of
// its nodes. It says what AWS Batch would say of it.
type jobView struct {
	job *describedJob
	// task has the attempts: of a multi-node job it is the main node. Nil for the parent of an array.
	task *volleyv1.Child
	// isPart: it is a child or a node.
	isPart bool
	// blocksQueue: it is in the event of that, where an array too is RUNNABLE.
	blocksQueue bool
}

func (v jobView) isArrayParent() bool     { return !v.isPart && v.job.GetArray() }
func (v jobView) isMultiNodeParent() bool { return !v.isPart && v.job.GetMultiNode() }
func (v jobView) isNode() bool            { return v.isPart && v.job.GetMultiNode() }

// nativeID returns Volley's id of it.
func (v jobView) nativeID() string {
	if !v.isPart {
		return v.job.GetId()
	}
	return v.taskID()
}

// taskID returns Volley's id of its task.
func (v jobView) taskID() string {
	if separator := v.taskSeparator(); separator != "" {
		return v.job.GetId() + separator + strconv.FormatUint(v.task.GetIndex(), 10)
	}
	return v.job.GetId()
}

// taskSeparator returns what stands before the index in the id of its task; empty for a plain job.
func (v jobView) taskSeparator() string {
	switch {
	case v.job.GetArray():
		return ":"
	case v.job.GetMultiNode():
		return "#"
	}
	return ""
}

func (v jobView) state() volleyv1.JobState {
	state := v.job.GetState()
	if v.isPart {
		state = v.task.GetState()
	}
	return awsid.State(state, v.isArrayParent() && !v.blocksQueue, v.job.template.hasLimits)
}

// isTooLateToCancel reports whether CancelJob leaves it alone. A child that is STARTING may be far back in a
// worker's backlog, where in AWS Batch it would be RUNNABLE.
func (v jobView) isTooLateToCancel() bool {
	state := v.state()
	isChild := v.isPart && v.job.GetArray()
	return state > stateStarting || state == stateStarting && !isChild
}

// endedAttempts returns the attempts that AWS Batch lists: not the one that runs.
func (v jobView) endedAttempts() []*volleyv1.Attempt {
	attempts := v.task.GetAttempts()
	if v.task.GetState() == stateRunning && len(attempts) > 0 {
		return attempts[:len(attempts)-1]
	}
	return attempts
}

// currentAttempt returns the attempt that runs, or the last one of a job that has ended; otherwise nil.
func (v jobView) currentAttempt() *volleyv1.Attempt {
	attempts := v.task.GetAttempts()
	if len(attempts) == 0 || v.state() < stateRunning {
		return nil
	}
	return attempts[len(attempts)-1]
}

// endedWithAttempt reports whether the end of its last attempt was its own. One that was cancelled while it waited
// for the next has another reason.
func (v jobView) endedWithAttempt() bool {
	a := v.currentAttempt()
	return a != nil && hasEnded(v.state()) && a.GetStatusReason() == v.statusReason()
}

// startedAt and stoppedAt return Unix milliseconds, or 0.
func (v jobView) startedAt() int64 {
	if v.isArrayParent() {
		return v.job.GetStartedAt()
	}
	return attemptStart(v.currentAttempt())
}

// ListJobs is sorted by state.Job.AWSStoppedAt, which must agree with stoppedAt.
func (v jobView) stoppedAt() int64 {
	switch {
	case !hasEnded(v.state()):
		return 0
	case v.endedWithAttempt():
		return attemptStop(v.currentAttempt())
	}
	// When a waiting child was cancelled or lost its dependency is not recorded, but clients take a job without
	// stoppedAt for one that goes on. So it gets the latest time that it can have been, which is never before its cause.
	return max(cmp.Or(v.job.GetStoppedAt(), v.job.readAt), v.job.GetCreatedAt(), v.startedAt())
}

// isCancelled and isTerminated say whether that was asked for, and has reached it.
func (v jobView) isCancelled() bool {
	state := v.state()
	switch {
	case v.isPart:
		return state == stateFailed && !v.endedWithAttempt() && v.task.GetStatusReason() != why.Dependency
	case v.job.GetTerminated():
		return v.job.GetStartedAt() == 0
	}
	return v.job.GetCancelled()
}

func (v jobView) isTerminated() bool {
	switch state := v.state(); {
	case v.isPart && v.job.GetArray():
		return v.task.GetTerminated()
	case !v.isPart, !hasEnded(state):
		return v.job.GetTerminated()
	case state == stateSucceeded:
		return false
	}
	reason := v.task.GetStatusReason()
	return v.job.GetTerminated() && reason != why.Exited && reason != why.Dependency
}

// statusReason says why it has ended or waits. What runs, or is about to, has none: some clients show any
// reason as a warning.
func (v jobView) statusReason() string {
	state, e := v.state(), v.job.explanation
	switch {
	case hasEnded(state) && v.isPart:
		return v.task.GetStatusReason()
	case hasEnded(state):
		return v.job.GetStatusReason()
	case state == stateRunning, state == stateStarting && !v.isHeldOnWorker():
		return ""
	case v.isArrayParent() && !v.areAllChildrenWaiting():
		return ""
	case state == statePending && v.isPart && v.job.GetArray() && v.job.GetState() != statePending:
		return v.explainPendingChild()
	case e == nil:
		return ""
	}
	if v.job.waitReason == "" {
		v.job.waitReason = e.GetReason()
		if blocked := awsid.BlockReason(e.GetBlockCause()); blocked != "" {
			v.job.waitReason = blocked + " - " + e.GetReason()
		}
		if e.GetTier() == volleyv1.WaitTier_WAIT_TIER_MISCONFIGURED && e.GetRemedy() != "" { // waiting will not help
			v.job.waitReason += "; " + e.GetRemedy()
		}
	}
	return v.job.waitReason
}

// isHeldOnWorker reports whether the job's assigned tasks wait for their image or for disk space.
func (v jobView) isHeldOnWorker() bool {
	e := v.job.explanation
	return v.job.GetImageWait() != nil || e.GetState() == stateStarting && e.GetTier() == volleyv1.WaitTier_WAIT_TIER_CAPACITY
}

func (v jobView) areAllChildrenWaiting() bool {
	counts := v.job.GetCounts()
	return counts.GetRunning() == 0 && (counts.GetStarting() == 0 || v.job.template.hasLimits || v.isHeldOnWorker())
}

// explainPendingChild names the children that one waits for. Since other children of its array have become ready,
// no dependency on a whole job is left.
func (v jobView) explainPendingChild() string {
	var tasks []string
	position := sharding.PositionFrom(v.job.GetArrayIndexes(), v.task.GetIndex())
	for _, d := range v.job.dependsOn {
		switch index := v.task.GetIndex(); {
		case d.GetType() == volleyv1.DependencyType_DEPENDENCY_TYPE_N_TO_N:
			tasks = append(tasks, d.GetJobId()+":"+strconv.FormatUint(index, 10)+" (N_TO_N)")
		case d.GetType() == volleyv1.DependencyType_DEPENDENCY_TYPE_SEQUENTIAL && position > 0:
			tasks = append(tasks, v.job.GetId()+":"+strconv.FormatUint(sharding.IndexAt(v.job.GetArrayIndexes(), position-1), 10)+" (SEQUENTIAL)")
		}
	}
	return "task " + v.taskID() + " waits for the success of task " + strings.Join(tasks, " and task ")
}

// attemptStart returns 0 for an attempt whose process never ran. a may be nil.
func attemptStart(a *volleyv1.Attempt) int64 {
	if a.GetStatusReason() == why.NotStarted {
		return 0
	}
	return a.GetStartedAt()
}

// attemptStop lies after the start, so that the range between them, which excludes its end, has room for the output.
func attemptStop(a *volleyv1.Attempt) int64 { return a.GetStartedAt() + max(1, a.GetDurationUs()/1000) }

// maxContainerReason is the length at which AWS cuts a container's reason.
const maxContainerReason = 255

// containerEnd returns the exitCode, if there is one, and the reason of the container of an attempt that has ended.
func containerEnd(a *volleyv1.Attempt) (exitCode *int32, reason string) {
	exitCode, reason = a.ExitCode, a.GetReason()
	switch {
	case exitCode != nil && *exitCode == 0 && a.GetStatusReason() == why.Exited:
		reason = "" // a remark, which clients would take for an error
	case strings.HasPrefix(reason, why.OutOfMemory):
		reason = why.OutOfMemory
	case strings.HasPrefix(a.GetStatusReason(), "Host EC2 "):
		exitCode = nil // clients tell a lost machine from a failure by that
	}
	if reason == why.Revoked {
		reason = "" // the status reason says why, and clients show this one in its place
	}
	if len(reason) > maxContainerReason {
		reason = strings.ToValidUTF8(reason[:maxContainerReason], "")
	}
	return exitCode, reason
}
