// SPDX-License-Identifier: Apache-2.0

package slurmface

import (
	"fmt"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// jobState is a state of Slurm, by its long name.
type jobState string

const (
	pending     jobState = "PENDING"
	running     jobState = "RUNNING"
	completing  jobState = "COMPLETING"
	completed   jobState = "COMPLETED"
	failed      jobState = "FAILED"
	cancelled   jobState = "CANCELLED"
	timedOut    jobState = "TIMEOUT"
	outOfMemory jobState = "OUT_OF_MEMORY"
	nodeFailed  jobState = "NODE_FAIL"
)

// stateCodes also has the states that no job of Volley is ever in, since clients ask for them.
var stateCodes = map[jobState]string{
	pending: "PD", running: "R", completing: "CG", completed: "CD", failed: "F", cancelled: "CA", timedOut: "TO", outOfMemory: "OOM", nodeFailed: "NF",
	"SUSPENDED": "S", "PREEMPTED": "PR", "BOOT_FAIL": "BF", "DEADLINE": "DL", "CONFIGURING": "CF", "RESIZING": "RS", "RESV_DEL_HOLD": "RD",
	"REQUEUED": "RQ", "REQUEUE_FED": "RF", "REQUEUE_HOLD": "RH", "REVOKED": "RV", "SIGNALING": "SI", "SPECIAL_EXIT": "SE", "STAGE_OUT": "SO", "STOPPED": "ST",
}

var (
	unfinishedStates = []jobState{pending, running, completing}
	endedStates      = []jobState{completed, failed, cancelled, timedOut, outOfMemory, nodeFailed}
)

func (s jobState) hasEnded() bool { return slices.Contains(endedStates, s) }

// parseStates reads long names, codes and "all", in any case.
func parseStates(names []string) (states []jobState, err error) {
	for _, name := range names {
		before := len(states)
		for state, code := range stateCodes {
			if slices.Contains([]string{string(state), code, "ALL"}, strings.ToUpper(name)) {
				states = append(states, state)
			}
		}
		if len(states) == before {
			return nil, fmt.Errorf("Invalid job state specified: %s", name) //nolint:staticcheck // Slurm's words
		}
	}
	return states, nil
}

// translateState returns the state of a task. One that is leased counts as pending, since a worker takes tasks ahead.
func translateState(j *volleyv1.Job, task *volleyv1.Child) jobState {
	switch task.GetState() {
	case volleyv1.JobState_JOB_STATE_SUCCEEDED:
		return completed
	case volleyv1.JobState_JOB_STATE_FAILED:
		return translateFailure(j, task)
	case volleyv1.JobState_JOB_STATE_RUNNING:
		if j.GetTerminated() || task.GetTerminated() {
			return completing
		}
		return running
	default:
		return pending
	}
}

func translateFailure(j *volleyv1.Job, task *volleyv1.Child) jobState {
	reason := task.GetStatusReason()
	switch {
	case isCancelledByUser(j, task), reason == why.Dependency:
		return cancelled
	case reason == why.TimedOut:
		return timedOut
	case why.IsOutOfMemory(lastAttempt(task).GetReason()):
		return outOfMemory
	case why.IsHost(reason):
		return nodeFailed
	}
	return failed
}

func isCancelledByUser(j *volleyv1.Job, task *volleyv1.Child) bool {
	return task.GetTerminated() || (j.GetCancelled() && task.GetStatusReason() == j.GetStatusReason())
}

// lastAttempt returns nil if there is none.
func lastAttempt(task *volleyv1.Child) *volleyv1.Attempt {
	if attempts := task.GetAttempts(); len(attempts) > 0 {
		return attempts[len(attempts)-1]
	}
	return nil
}
