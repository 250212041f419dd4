// SPDX-License-Identifier: Apache-2.0

package finding

import (
	"maps"
	"slices"

	"github.com/volley-batch/volley/internal/text"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// The values of Finding.severity.
const (
	// Info is a hint: nothing is wrong, but something could be better.
	Info    = "info"
	Warning = "warning"
	// Critical is for the problems of a cluster that need an operator at once. What makes a job's result wrong is an error.
	Critical = "critical"
	// Error is no kind's own severity. A job's rules give it.
	Error = "error"
)

// Kind is a row of the table.
type Kind struct {
	// Name is what the key `warnings` and JSON call it.
	Name     string
	Severity string
	// Meaning is for the reference: one or two whole sentences.
	Meaning string
	// Remedy is for a job file, and for callers that have none of their own. In all remedies, <subject> and <NAME> stand for
	// the finding's subject and values.
	Remedy, CommandRemedy, PythonRemedy string
	// FunctionRemedy replaces PythonRemedy for calls such as volley.map. Unlike volley.run, they take keys of a job as arguments.
	FunctionRemedy string
	// BatchesRemedy replaces FunctionRemedy for volley.map_batches.
	BatchesRemedy string
	// Separator stands between text and remedy. Empty: "; ".
	Separator string
	// Default is the rule that the loader gives a job which has none for the kind. Empty: it gives none.
	Default Action
	// IsOutsideJobs: it is about a cluster or a command, so no job's rules apply to it.
	IsOutsideJobs bool
	// IsOnePerJob: its subject is only an example, so a list shows one finding for each job or step.
	IsOnePerJob bool
	// Topic is set by define.
	Topic Topic
}

// kindsByName does not change after the package is initialised.
var kindsByName = map[string]*Kind{}

// define adds a row to the table.
func define(topic Topic, kind *Kind) *Kind {
	if kindsByName[kind.Name] != nil {
		panic("two kinds of findings are named " + kind.Name)
	}
	kind.Topic = topic
	kindsByName[kind.Name] = kind
	return kind
}

// KindNamed returns nil for a name that this version does not know.
func KindNamed(name string) *Kind { return kindsByName[name] }

// retiredKinds are never reported. Rules in job files may still name them, and stored jobs may have their findings.
var retiredKinds = []string{
	"batch-cut-short",
	"change-may-count",
	"environment-data-changed",
	"fewer-distinct-points",
	"index-has-labels",
	"inner-job-reused",
	"litter-left-out",
	"memory-sum-above-limit",
	"node-check-pending",
	"older-cluster",
	"record-file-unreadable",
	"rows-outlive-job",
	"sbatch-implied",
	"unchecked-command",
}

// IsRetired reports whether a name is that of a kind which has left the table.
func IsRetired(name string) bool { return slices.Contains(retiredKinds, name) }

// Kinds returns the table, sorted by name.
func Kinds() (kinds []*Kind) {
	for _, name := range slices.Sorted(maps.Keys(kindsByName)) {
		kinds = append(kinds, kindsByName[name])
	}
	return kinds
}

// MaxTextBytes bounds each text of a finding.
const MaxTextBytes = 4096

// New returns a finding with the kind's remedy. values are pairs of a name and a value.
func (k *Kind) New(subject, message string, values ...string) *volleyv1.Finding {
	f := &volleyv1.Finding{Kind: k.Name, Severity: k.Severity, Subject: text.Clip(subject, MaxTextBytes), Text: text.Clip(message, MaxTextBytes)}
	for pair := range slices.Chunk(values, 2) {
		f.Values = append(f.Values, &volleyv1.FindingValue{Name: pair[0], Value: text.Clip(pair[1], MaxTextBytes)})
	}
	f.Remedy = fillRemedy(k.Remedy, f)
	return f
}

// NewWithRemedy is New for a caller that knows a more exact remedy than the table, or that there is none.
func (k *Kind) NewWithRemedy(subject, message, remedy string, values ...string) *volleyv1.Finding {
	f := k.New(subject, message, values...)
	f.Remedy = text.Clip(remedy, MaxTextBytes)
	return f
}

// Is says whether f, which may be nil, is of this kind.
func (k *Kind) Is(f *volleyv1.Finding) bool { return f.GetKind() == k.Name }

// IsIn says whether the list has a finding of this kind.
func (k *Kind) IsIn(list []*volleyv1.Finding) bool { return slices.ContainsFunc(list, k.Is) }

// Value returns the finding's value of that name, or "".
func Value(f *volleyv1.Finding, name string) string {
	for _, v := range f.GetValues() {
		if v.GetName() == name {
			return v.GetValue()
		}
	}
	return ""
}
