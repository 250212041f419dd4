// SPDX-License-Identifier: Apache-2.0

package doctor

import (
	"fmt"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Level is how bad a finding is.
type Level int

// The levels.
const (
	OK Level = iota
	Warn
	Fail
)

// String is what commands print.
func (l Level) String() string { return [...]string{"OK", "WARN", "FAIL"}[l] }

// Finding is the outcome of one check.
type Finding struct {
	Level Level
	// Check is a word, such as "journal".
	Check string
	// Subject is what was checked: a path, an address. May be empty.
	Subject string
	// Detail is what was found, one sentence without a full stop.
	Detail string
	// Remedy is what to do. Empty for OK.
	Remedy string
	// Kind names a row of package finding. Every warning has one, and every problem from the list of the cluster.
	Kind string
	// Severity is set only for such a problem, as in volleyv1.Problem.
	Severity string
}

// Report holds findings in the order of the checks.
type Report []Finding

// Count of the findings of a level.
func (r Report) Count(l Level) int {
	n := 0
	for _, f := range r {
		if f.Level == l {
			n++
		}
	}
	return n
}

func (r *Report) add(l Level, check, subject, remedy, detail string, args ...any) {
	*r = append(*r, Finding{Level: l, Check: check, Subject: subject, Detail: fmt.Sprintf(detail, args...), Remedy: remedy})
}

func (r *Report) ok(check, subject, detail string, args ...any) {
	r.add(OK, check, subject, "", detail, args...)
}

func (r *Report) warn(check string, f *volleyv1.Finding) {
	*r = append(*r, Finding{Level: Warn, Check: check, Subject: f.GetSubject(), Detail: f.GetText(), Remedy: f.GetRemedy(), Kind: f.GetKind()})
}

func (r *Report) fail(check, subject, remedy, detail string, args ...any) {
	r.add(Fail, check, subject, remedy, detail, args...)
}

// failedSince reports whether a finding since position at is a failure.
func (r *Report) failedSince(at int) bool { return (*r)[at:].Count(Fail) > 0 }
