// SPDX-License-Identifier: Apache-2.0

package console

import (
	"cmp"
	"slices"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// An overviewJob is a job or a whole flow in a list of the overview.
type overviewJob struct {
	*volleyv1.Job
	// Part is what runs, waits or fails: the job itself, or a step of the flow.
	Part *volleyv1.Job
	// These are read only for the rows that are shown.
	Why   *volleyv1.ExplainJobResponse
	Cause *shownCause
}

// Step is the name of Part in its flow, or empty.
func (j overviewJob) Step() string {
	if j.Part == j.Job {
		return ""
	}
	return strings.TrimPrefix(j.Part.GetName(), j.GetName()+".")
}

// sortIntoLists takes the unfinished jobs and those that have failed lately. A flow stands in for its steps.
func sortIntoLists(unfinished, failed []*volleyv1.Job) (running, waiting, failing []overviewJob) {
	byID := map[string]*volleyv1.Job{}
	hasUnfinishedStep := map[string]bool{}
	for _, j := range unfinished {
		byID[j.GetId()] = j
		hasUnfinishedStep[j.GetFlowId()] = true
	}
	var partlyWaiting []overviewJob
	for _, j := range unfinished {
		row := overviewJob{Job: cmp.Or(byID[j.GetFlowId()], j), Part: j}
		counts := j.GetCounts()
		switch {
		case hasUnfinishedStep[j.GetId()]:
		case counts.GetRunning()+counts.GetStarting() == 0:
			waiting = append(waiting, row)
		default:
			running = append(running, row)
			if counts.GetRunnable() > 0 || len(j.GetWaits()) > 0 {
				partlyWaiting = append(partlyWaiting, row)
			}
		}
		if counts.GetFailed() > 0 && !j.GetFlow() {
			failing = append(failing, row)
		}
	}
	for _, j := range failed {
		switch flow := byID[j.GetFlowId()]; {
		case j.GetSuccessor() != nil: // that one is listed if it fails too
		case j.GetFlowId() == "":
			failing = append(failing, overviewJob{Job: j, Part: j})
		case flow.GetSummary().GetSteps().GetFailed() > 0:
			failing = append(failing, overviewJob{Job: flow, Part: j})
		}
	}
	failing = slices.DeleteFunc(failing, func(row overviewJob) bool { return isCancelledByUser(row.Part) })
	return oncePerJob(running), oncePerJob(append(waiting, partlyWaiting...)), oncePerJob(failing)
}

func oncePerJob(rows []overviewJob) (first []overviewJob) {
	isListed := map[string]bool{}
	for _, row := range rows {
		if !isListed[row.GetId()] {
			first = append(first, row)
		}
		isListed[row.GetId()] = true
	}
	return first
}
