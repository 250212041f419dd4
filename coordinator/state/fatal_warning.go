// SPDX-License-Identifier: Apache-2.0

package state

import (
	"slices"

	"github.com/volley-batch/volley/internal/job/nodefacts"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// Journals replay with the functions of this file. They read the job's rules and what is stored, and of the table of
// kinds only that those of FindingsOfOutcome are no hints.

func hasErrorRules(j *Job) bool { return len(j.Spec.GetWarningRules().GetError()) > 0 }

// findFatal returns the first finding that the job's rules make an error, or nil.
func findFatal(j *Job, found []*volleyv1.Finding) *volleyv1.Finding {
	return finding.FirstError(j.Spec.GetWarningRules(), found)
}

// judgeWarnings returns the FatalWarning of a job that has just ended. A flow fails with its steps, and a sweep for its
// point jobs.
func judgeWarnings(j *Job) *volleyv1.Finding {
	isJudged := hasErrorRules(j) && !j.IsFlow() && !j.IsPointJob()
	if !isJudged || !j.HasAllResults() {
		return nil
	}
	return findFatal(j, slices.Concat(FindingsOfOutcome(j), FindingsOfTasks(j, false).Current, FindingsOfNodes(j)))
}

// FindingsOfOutcome returns what a job's counts and bill show. Its cost does not grow with the job.
func FindingsOfOutcome(j *Job) []*volleyv1.Finding {
	return finding.Append(billWarnings(j), warnOfSkippedRecords(j))
}

// FindingsOfNodes tells where the nodes behind a job's results had other variables, data or packages than its user.
func FindingsOfNodes(j *Job) []*volleyv1.Finding {
	return finding.Append(nodefacts.Warnings(j.Spec, NodeFactsOfResults(j)), describeDroppedVariables(j))
}

// hasFatalFinding reports whether task i has succeeded with a finding that will fail its job. The tasks of other jobs
// that depend on it take that for a failure.
func hasFatalFinding(j *Job, i uint64) bool {
	if !hasErrorRules(j) || !j.taskSucceeded(i) {
		return false
	}
	rules := remarkRules{hasFailedRecords: len(j.FailedRecords(i)) > 0}
	return findFatal(j, slices.DeleteFunc(StoredFindings(j, i), func(f *volleyv1.Finding) bool {
		// Whether a restart counts is known only when all tasks have ended.
		return finding.ProgramRestarted.Is(f) || !rules.isCurrent(f, j.TakenOver(i))
	})) != nil
}

// outcomesForDependents is Job.outcomes with the tasks of hasFatalFinding among the failed ones too.
func outcomesForDependents(j *Job) (done, failed *sharding.Set) {
	done, failed = j.outcomes()
	if !hasErrorRules(j) {
		return done, failed
	}
	for i := range done.All() {
		if hasFatalFinding(j, i) {
			failed.Add(i)
		}
	}
	return done, failed
}
