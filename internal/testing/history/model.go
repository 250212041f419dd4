// SPDX-License-Identifier: Apache-2.0

package history

import (
	"fmt"

	"github.com/anishathalye/porcupine"
)

// presence of a job.
type presence uint8

const (
	absent presence = iota
	present
	forgotten
)

type cancelled uint8

const (
	notCancelled cancelled = iota
	// asked: nobody has seen the effect yet; there was none if the job had ended.
	asked
	isCancelled
	// either: a rerun has undone it, or had nothing to run.
	either
)

// job is the model state of one key, a lower bound on its progress.
type job struct {
	presence          presence
	id                string // "" until a response has shown it
	size              uint64 // 0 until a response has shown it
	succeeded, failed uint64
	ended             bool
	cancelled         cancelled
	// maybeResubmitted: a later submit with the key, of unknown fate, may have made another
	// job after this one was forgotten.
	maybeResubmitted bool
}

// modelOf is the sequential specification of one job.
func modelOf(forgets bool) porcupine.Model {
	return porcupine.Model{
		Init: func() any { return job{} },
		Step: func(state, input, output any) (bool, any) {
			j, in, out := state.(job), input.(op), output.(answer)
			ok := j.step(in, out, forgets)
			return ok, j
		},
		DescribeOperation: func(input, output any) string { return describe(input.(op), output.(answer)) },
		DescribeState:     func(state any) string { return fmt.Sprintf("%+v", state) },
	}
}

// op is a call as the model sees it.
type op struct {
	kind kind
	size uint64
}

// answer of an op. Not known: the call has had no end.
type answer struct {
	known bool
	found bool
	view  View
}

func (j *job) step(in op, out answer, forgets bool) bool {
	switch in.kind {
	case submit:
		return j.submit(in.size, out, forgets)
	case get, list:
		return j.show(out, forgets)
	case cancel:
		// One that is not acknowledged may have found nothing.
		if j.presence != present {
			return !out.known
		}
		if !j.ended && j.cancelled != isCancelled {
			j.cancelled = asked
		}
		return true
	default:
		return j.rerun(in.kind == rerunFailed, out)
	}
}

func (j *job) submit(size uint64, out answer, forgets bool) bool {
	next := job{presence: present, size: size}
	switch {
	case j.presence != present: // a key is free again when its job is forgotten
		*j = next
	case !forgets:
	case !out.known:
		j.maybeResubmitted = true
	case !j.matchesView(out.view): // it was forgotten, and nobody has seen that
		*j = next
	}
	return !out.known || j.matchesView(out.view)
}

// matchesView reports whether a view shows this job, and records the ID on first sight.
func (j *job) matchesView(v View) bool {
	if j.id == "" {
		j.id = v.Job
	}
	return v.Job != "" && j.id == v.Job && j.size == v.Size
}

func (j *job) show(out answer, forgets bool) bool {
	if !out.found {
		if j.presence == present && !forgets {
			return false
		}
		if j.presence == present { // it must have ended before
			*j = job{presence: forgotten, size: j.size, maybeResubmitted: j.maybeResubmitted}
		}
		return true
	}
	v := out.view
	if j.presence != present || !j.matchesView(v) {
		if !j.maybeResubmitted {
			return false
		}
		if *j = (job{presence: present, size: j.size}); !j.matchesView(v) {
			return false
		}
	}
	if v.Succeeded < j.succeeded || v.Failed < j.failed || v.Succeeded+v.Failed > v.Size || v.Ended != (v.Succeeded+v.Failed == v.Size) {
		return false
	}
	if j.ended && !v.Ended {
		return false
	}
	switch {
	case v.Cancelled:
		if j.cancelled == notCancelled {
			return false
		}
		j.cancelled = isCancelled
	case j.cancelled == isCancelled, j.cancelled == asked && !v.Ended:
		return false
	default:
		j.cancelled = notCancelled
	}
	j.succeeded, j.failed, j.ended = v.Succeeded, v.Failed, v.Ended
	return true
}

func (j *job) rerun(failedOnly bool, out answer) bool {
	if j.presence != present {
		return !out.known
	}
	// Only a job that has ended can be run again. It may have ended unobserved.
	if failedOnly && j.ended && j.failed == 0 {
		return true
	}
	switch {
	case !failedOnly || j.ended:
		j.cancelled = notCancelled
	default:
		j.cancelled = either
	}
	if !failedOnly {
		j.succeeded = 0
	}
	j.failed, j.ended = 0, false
	return true
}

func describe(in op, out answer) string {
	var what string
	switch in.kind {
	case submit:
		what = fmt.Sprintf("submit of %d", in.size)
	case get:
		what = "get"
	case list:
		what = "list"
	case cancel:
		what = "cancel"
	case rerun:
		what = "rerun"
	case rerunFailed:
		what = "rerun of what has failed"
	}
	v := out.view
	switch {
	case !out.known:
		return what + ": unknown"
	case in.kind == submit:
		return what + ": job " + v.Job
	case in.kind != get && in.kind != list:
		return what + ": done"
	case !out.found:
		return what + ": no such job"
	}
	s := fmt.Sprintf("%s: job %s, %d succeeded, %d failed of %d", what, v.Job, v.Succeeded, v.Failed, v.Size)
	if v.Ended {
		s += ", ended"
	}
	if v.Cancelled {
		s += ", cancelled"
	}
	return s
}
