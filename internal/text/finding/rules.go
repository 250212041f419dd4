// SPDX-License-Identifier: Apache-2.0

package finding

import (
	"slices"

	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Action is what the key `warnings` says of a kind.
type Action string

// The actions, as job files spell them.
const (
	Ignore Action = "ignore"
	Warn   Action = "warn"
	Fail   Action = "error"
)

// AllKinds stands in a job's rules for the kinds that they do not name.
const AllKinds = "all"

// ActionFor says what the rules, which may be nil, make of f. It does not read the table, so a journal replays to the
// same state in every version.
func ActionFor(rules *volleyv1.WarningRules, f *volleyv1.Finding) Action {
	if action, ok := findAction(rules, f.GetKind()); ok {
		return action
	}
	action, _ := findAction(rules, AllKinds)
	if action == Fail && f.GetSeverity() == Info {
		return Warn
	}
	return action
}

// IsAccepted reports whether a rule that names a kind, as the defaults do, lets a job go on in spite of it.
// A rule for all kinds only says how loud warnings are. rules may be nil.
func IsAccepted(rules *volleyv1.WarningRules, kind *Kind) bool {
	action, isNamed := findAction(rules, kind.Name)
	return isNamed && action != Fail
}

// WithError returns a copy of some rules, which may be nil, in which a kind is an error.
func WithError(rules *volleyv1.WarningRules, kind *Kind) *volleyv1.WarningRules {
	without := func(names []string) []string {
		return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name == kind.Name })
	}
	changed := &volleyv1.WarningRules{Ignore: without(rules.GetIgnore()), Warn: without(rules.GetWarn()), Error: append(without(rules.GetError()), kind.Name)}
	slices.Sort(changed.GetError())
	return changed
}

func findAction(rules *volleyv1.WarningRules, name string) (_ Action, isNamed bool) {
	switch {
	case slices.Contains(rules.GetError(), name):
		return Fail, true
	case slices.Contains(rules.GetIgnore(), name):
		return Ignore, true
	}
	return Warn, slices.Contains(rules.GetWarn(), name)
}

// FirstError returns the first finding that the rules make an error, or nil.
func FirstError(rules *volleyv1.WarningRules, list []*volleyv1.Finding) *volleyv1.Finding {
	for _, f := range list {
		if ActionFor(rules, f) == Fail {
			return f
		}
	}
	return nil
}

// ApplyRules returns the list without what the rules ignore, and with the severity Error where they say so.
func ApplyRules(rules *volleyv1.WarningRules, list []*volleyv1.Finding) (kept []*volleyv1.Finding) {
	for _, f := range list {
		action := ActionFor(rules, f)
		if kind := KindNamed(f.GetKind()); kind != nil && kind.IsOutsideJobs {
			action = Warn
		}
		if f == nil || action == Ignore {
			continue
		}
		if action == Fail {
			f = proto.CloneOf(f)
			f.Severity = Error
		}
		kept = append(kept, f)
	}
	return kept
}

// IsError says whether a job's rules have made f an error.
func IsError(f *volleyv1.Finding) bool { return f.GetSeverity() == Error }

// DescribeError says that a job's rules have made f an error, and how to allow it.
func DescribeError(f *volleyv1.Finding) string {
	return Sentence(f) + " [" + f.GetKind() + "]; the job makes that an error, and `warnings: {" + f.GetKind() + ": warn}` allows it"
}
