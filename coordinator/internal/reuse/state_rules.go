// SPDX-License-Identifier: Apache-2.0

package reuse

import (
	"bytes"
	"fmt"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// compareStates reports whether the tasks of the earlier job have seen a path as it is now, and adds doubts to v.
func compareStates(c *pathCase, v *Verdict) bool {
	var f observation
	changed := c.is // the state whose change is in doubt
	switch decide(c.now, evidenceRules, c) {
	case byContent:
		f = decide(c.now, contentRules, c)
	case byTime:
		f = decide(c.now, timeRules, c)
	case byHistory:
		c.history = followHistory(c, v)
		changed = c.history.next
		f = decide(c.now, historyRules, c)
	}
	if f.doubtsReusedResults && c.job.Reuses {
		v.OwnResultsOnly = true
	}
	if f.mayBeOwnWriting {
		c.remark = describeOwnWriting(changed)
	}
	switch f.saw {
	case recordedState:
		return c.history.stateIsCurrent
	case nextState:
		return c.history.nextIsCurrent
	default:
		return f.saw == presentState
	}
}

// evidence is what tells the state that the tasks of the earlier job have seen.
type evidence int

const (
	byContent evidence = iota
	byHistory
	byTime
)

// evidenceRules choose between contentRules, historyRules and timeRules.
var evidenceRules = Rules[*pathCase, evidence]{
	// Tasks get a copy of such an input, or there is no file.
	{"path-without-times", func(c *pathCase) bool { return c.is.GetChangedAt() == 0 }, byContent},
	// The times of a file in one task's copy of the project say nothing about that in another.
	{"path-in-other-copy", func(c *pathCase) bool { return meansOtherFile(c.name, c.job, c.now) }, byContent},
	// Clients without provenance recorded fewer paths, but all that tasks got copies of.
	{"recorded-by-older-client", func(c *pathCase) bool { return c.hasOlderClient() && (c.was != nil || c.is.GetCopied()) }, byHistory},
	// They knew nothing of the others.
	{"unknown-to-older-client", (*pathCase).hasOlderClient, byTime},
	// The job's client may be one that did not look there.
	{"indirect-and-unrecorded", func(c *pathCase) bool { return c.was == nil && c.is.GetIndirect() }, byTime},
	// The job would have recorded the path if it had existed.
	{"did-not-exist", func(c *pathCase) bool { return c.was == nil && c.wouldBeRecorded() }, byHistory},
	// reuse.watch or reuse.ignore has changed since.
	{"newly-watched", func(c *pathCase) bool { return c.was == nil }, byTime},
	// The digest of a folder depends on what is ignored.
	{"folder-with-other-ignores", func(c *pathCase) bool { return c.is.FileSize == nil && !c.job.recordsLike(c.now) && !c.hasSameDigest() }, byTime},
	// Both jobs have looked at the path in the same way.
	{"comparable-records", nil, byHistory},
}

func (c *pathCase) hasOlderClient() bool { return c.job.Spec.GetProvenance() == nil }

func (c *pathCase) wouldBeRecorded() bool {
	return c.isInputNow() || (c.job.recordsLike(c.now) && !c.is.GetAlwaysInput())
}

func (c *pathCase) hasSameDigest() bool { return bytes.Equal(c.was.GetDigest(), c.is.GetDigest()) }

// observation is what the tasks of the earlier job have seen of a path.
type observation struct {
	saw seenState
	// doubtsReusedResults says that the job has compared another state than its own tasks saw.
	doubtsReusedResults bool
	// mayBeOwnWriting tells the user how to declare the change the job's own.
	mayBeOwnWriting bool
}

type seenState int

const (
	otherState seenState = iota
	presentState
	// recordedState and nextState are those of a history, which knows whether they count as the present one.
	recordedState
	nextState
)

// contentRules judge a path without times.
var contentRules = Rules[*pathCase, observation]{
	// The content is equal, or neither job has a file there.
	{"same-content", (*pathCase).hasSameDigest, observation{saw: presentState}},
	// A moved environment is recorded as it was before the move, but not by clients without provenance.
	{"same-moved-environment", (*pathCase).hasSameInput, observation{saw: presentState}},
	// Tasks would get other bytes.
	{"other-content", nil, observation{saw: otherState}},
}

func (c *pathCase) hasSameInput() bool {
	is := c.now.namedInput(c.name)
	was := c.job.namedInput(c.name)
	return is != nil && was != nil && bytes.Equal(sharding.InputIdentity(is), sharding.InputIdentity(was))
}

// timeRules judge a path of which the earlier job has no record that could be compared, by its last change.
var timeRules = Rules[*pathCase, observation]{
	// No task of the job had begun.
	{"changed-before-start", (*pathCase).isOlderThanTasks, observation{saw: presentState}},
	// It was not there, and is most likely for tasks that the job did not have.
	{"indirect-and-new", func(c *pathCase) bool { return c.is.GetIndirect() && c.is.GetCreatedAt() > c.job.earliestStart() }, observation{saw: presentState}},
	// The job names it as a place to write, and it changed while a job of this name ran.
	{"last-written-by-job", func(c *pathCase) bool { return c.isOwnWriting(c.is) }, observation{saw: presentState}},
	// What a later job of a pipeline writes is not the input of an earlier one.
	{"last-written-by-dependent", func(c *pathCase) bool { return c.isWritingOfDependent(c.is) }, observation{saw: presentState}},
	// Nothing says that the job writes there, so it may be the user's edit.
	{"last-changed-while-running", (*pathCase).mayBeUndeclaredOutput, observation{saw: otherState, mayBeOwnWriting: true}},
	// The tasks have seen an older state.
	{"changed-since-start", nil, observation{saw: otherState}},
}

func (c *pathCase) isOlderThanTasks() bool {
	j := c.job
	at := c.is.GetChangedAt()
	if j.Started == Never {
		return at <= j.Created
	}
	return at <= j.earliestStart() || j.dependencyMayHaveWritten(c.name, at)
}

func (c *pathCase) isOwnWriting(state *volleyv1.WatchedPath) bool {
	return c.is.GetMayWrite() && anyMayHaveWritten(c.comparer.earlier, state)
}

func (c *pathCase) isWritingOfDependent(state *volleyv1.WatchedPath) bool {
	return !c.is.GetAlwaysInput() && anyDependentHasWritten(c.comparer.earlier, state)
}

func (c *pathCase) mayBeUndeclaredOutput() bool {
	return !c.is.GetAlwaysInput() && c.job.mayHaveWritten(c.name, c.is.GetChangedAt())
}

// history is how far back a path has been followed.
type history struct {
	// state is the oldest record that was seen, and next the nearest newer one that differs, or nil.
	state, next *volleyv1.WatchedPath
	// These say that they differ from the path's state now by nothing but the job's own writing.
	stateIsCurrent, nextIsCurrent bool
}

// followHistory takes the history of a path back to the earlier job, stores it and returns it.
func followHistory(c *pathCase, v *Verdict) history {
	h, isKnown := c.comparer.histories[c.name]
	if !isKnown {
		h = history{state: c.is, stateIsCurrent: true}
	}
	if !bytes.Equal(c.was.GetDigest(), h.state.GetDigest()) {
		by := decide(c.now, writerRules, writerCase{c, h.state})
		if by == theJob && c.job == c.comparer.earlier[0] {
			v.Warnings = append(v.Warnings, watchHint(c.is, fmt.Sprintf("changed while job %d ran, and counts as its output", c.job.ID)))
		}
		h.next = h.state
		h.nextIsCurrent = h.stateIsCurrent
		h.stateIsCurrent = (by != somebodyElse && h.stateIsCurrent) || c.hasSameDigest()
	}
	h.state = c.was
	if c.was == nil {
		h.state = &volleyv1.WatchedPath{Path: c.name}
	}
	c.comparer.histories[c.name] = h
	return h
}

// writerCase is a path that the next newer job has found in another state than the earlier job.
type writerCase struct {
	*pathCase
	newer *volleyv1.WatchedPath
}

type writer int

const (
	somebodyElse writer = iota
	theJob
	itsPipeline
)

// writerRules say who has made such a change. Only that of somebody else makes results stale.
var writerRules = Rules[writerCase, writer]{
	// The job names the path as a place to write, and it got its files while a job of this name ran.
	{"written-by-job", func(c writerCase) bool { return len(c.newer.GetDigest()) > 0 && c.isOwnWriting(c.newer) }, theJob},
	// What a later job of a pipeline writes is not the input of an earlier one.
	{"written-by-dependent", func(c writerCase) bool { return c.isWritingOfDependent(c.newer) }, itsPipeline},
	// Nor is what a step writes that the job does not follow.
	{"written-by-other-step", func(c writerCase) bool { return c.job.otherStepHasWritten(c.newer) }, itsPipeline},
	// Any other change may be the user's edit.
	{"written-by-somebody-else", nil, somebodyElse},
}

// historyRules say by the time of the next change whether the tasks have seen the state of their submit.
var historyRules = Rules[*pathCase, observation]{
	// There is no next change, or it has brought files that are older than the submit, or no task has run.
	{"no-change-to-see", (*pathCase).hasNoChangeToSee, observation{saw: recordedState}},
	// The tasks had ended.
	{"changed-after-end", func(c *pathCase) bool { return c.nextChangeAt() > c.job.Stopped }, observation{saw: recordedState}},
	// The tasks have made the change themselves.
	{"own-writing", func(c *pathCase) bool { return c.is.GetMayWrite() && c.wasRunningAtNextChange() }, observation{saw: recordedState}},
	// The tasks have waited for what a dependency writes, and have read it in place.
	{"written-by-dependency", func(c *pathCase) bool {
		return c.isReadInPlace() && c.job.dependencyMayHaveWritten(c.name, c.nextChangeAt())
	}, observation{saw: nextState}},
	// They have also read any other change from before their start. What the job has reused is from before that change.
	{
		"changed-while-waiting", func(c *pathCase) bool { return c.isReadInPlace() && c.nextChangeAt() <= c.job.earliestStart() },
		observation{saw: nextState, doubtsReusedResults: true},
	},
	// Nothing says that the job writes there, so it may be the user's edit.
	{"changed-while-running", func(c *pathCase) bool { return !c.history.stateIsCurrent && c.wasRunningAtNextChange() }, observation{saw: otherState, mayBeOwnWriting: true}},
	// Any task may have seen the change, even if it was taken back since.
	{"changed-back-unobserved", func(c *pathCase) bool { return c.is.FileSize == nil || len(c.is.GetTasks()) > 0 }, observation{saw: otherState}},
	// Workers check a small file that all tasks name, and mark the results that a change has concerned.
	{"checked-by-workers", nil, observation{saw: recordedState}},
}

func (c *pathCase) nextChangeAt() int64 { return c.history.next.GetChangedAt() }

func (c *pathCase) hasNoChangeToSee() bool {
	return c.history.next == nil || c.job.Started == Never || c.nextChangeAt() < c.job.Spec.GetProvenance().GetWatchedAt()-fileClockTickMS
}

func (c *pathCase) wasRunningAtNextChange() bool {
	return c.job.mayHaveWritten(c.name, c.nextChangeAt())
}

func (c *pathCase) isReadInPlace() bool { return !c.is.GetCopied() && c.job.recordsLike(c.now) }
