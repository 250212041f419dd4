// SPDX-License-Identifier: Apache-2.0

package state

import (
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Status reasons, in AWS Batch's words where it has them: clients match on
// these texts.
const (
	reasonExited         = why.Exited
	reasonNotStarted     = why.NotStarted
	reasonTimedOut       = why.TimedOut
	reasonSilent         = why.Silent
	reasonDependency     = why.Dependency
	reasonNeverSatisfied = why.NeverSatisfied
	reasonAllRecords     = "All records failed"
	reasonTask           = why.TasksFailed
	reasonCancelled      = "Cancelled by user"
	reasonTerminated     = "Terminated by user"
	reasonHandedBack     = "Handed back before all ranks had started"
	reasonStopped        = "Stopped by its worker"
	reasonReleased       = "Not all ranks were ready in time"
	reasonReused         = "Done before by job " // and its id
	reasonInTable        = "The table has its rows"
	reasonUnneeded       = "Not part of the last attempt"
	// AWS Batch's reason for a container that ran out of memory.
	reasonDeviceMemory = "OutOfMemoryError: GPU memory"
	reasonPreempted    = "Preempted"
	reasonCollateral   = "Stopped together with a terminated child"
	reasonRequeued     = "Requeued after a checkpoint"
)

func hostReason(node string) string { return why.Host(node) }

// maxLost bounds how often one task is queued again, uncharged, because its
// node was lost: a task that takes its node down must not go through the
// whole cluster.
const maxLost = 5

// retryPolicy is the retry settings of a job.
type retryPolicy struct {
	*volleyv1.Retry
	// shown: the rules match reasons as users see them, too, and without their remarks.
	shown bool
	// aws: the rules match what the AWS Batch endpoint says of an attempt.
	aws bool
}

// shouldRetry applies AWS Batch's rules to a failed attempt: first the number of attempts, then the
// first evaluateOnExit rule whose conditions all match. If none matches, the task is retried.
func (r retryPolicy) shouldRetry(charged int, status, detail string, exit uint16) bool {
	attempts := r.GetAttempts()
	if attempts == 0 && status == reasonSilent {
		attempts = defaultSilentAttempts
	}
	if charged >= int(max(attempts, 1)) {
		return false
	}
	return r.action(status, detail, exit) != volleyv1.RetryAction_RETRY_ACTION_EXIT
}

func (r retryPolicy) action(status, detail string, exit uint16) volleyv1.RetryAction {
	if len(r.GetRules()) == 0 {
		return volleyv1.RetryAction_RETRY_ACTION_UNSPECIFIED
	}
	code, number := "", (*int32)(nil)
	if exit != noExit {
		code, number = strconv.Itoa(int(exit)), new(int32)
		*number = int32(exit)
	}
	statuses, details := []string{status}, []string{detail}
	switch {
	case r.aws && strings.HasPrefix(detail, why.OutOfMemory):
		details = append(details, why.OutOfMemory) // without its remark
	case r.aws && strings.HasPrefix(status, "Host EC2 "):
		code = "" // even if the worker has stopped the task
	}
	if r.shown {
		statuses = append(statuses, why.Plain(status))
		// A remark must not change which rule applies: newer workers add more of them.
		for d := range why.WithFewerRemarks(detail) {
			short, all := why.Short(number, d, status), why.Full(number, d, status)
			statuses = append(statuses, short, all)
			details = append(details, d, short, all)
		}
	}
	for _, rule := range r.GetRules() {
		if matches(rule.GetOnStatusReason(), statuses...) && matches(rule.GetOnReason(), details...) && matches(rule.GetOnExitCode(), code) {
			return rule.GetAction()
		}
	}
	return volleyv1.RetryAction_RETRY_ACTION_UNSPECIFIED
}

// matches reports whether one of the texts matches: no condition matches all, a final
// '*' matches any rest. "*" alone matches the empty text too: AWS's own examples use
// onReason "*" as the catch-all for attempts that have no reason.
func matches(pattern string, texts ...string) bool {
	if pattern == "" {
		return true
	}
	p, open := strings.CutSuffix(pattern, "*")
	return slices.ContainsFunc(texts, func(text string) bool {
		return text == pattern || open && strings.HasPrefix(text, p)
	})
}

// maxRequeued bounds how often in a row a task is requeued at its own request. It has saved a
// checkpoint each time, but maybe without progress, and a program that means something else by that
// exit code must end eventually. The bound allows more than two months of two-hour slices.
const maxRequeued = 1000

// exitsFor reports whether an EXIT rule names exactly this exit code. No other rule applies to a
// task that asks to be requeued: a catch-all rule, as in AWS's examples, is meant for failures.
func exitsFor(r *volleyv1.Retry, exit uint16) bool {
	for _, rule := range r.GetRules() {
		if rule.GetOnExitCode() == strconv.Itoa(int(exit)) {
			return rule.GetAction() == volleyv1.RetryAction_RETRY_ACTION_EXIT
		}
	}
	return false
}
