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
	"added-outputs-not-kept",
	"added-outputs-partial",
	"answers-worth-keeping",
	"batch-cut-short",
	"budget-starts-now",
	"change-may-count",
	"changed-while-running",
	"class-never-called",
	"column-type-lost",
	"conda-missing",
	"curves-of-old-metric",
	"day-runs-twice",
	"dependency-still-failed",
	"directive-without-effect",
	"disk-limit-exceeded",
	"environment-data-changed",
	"failed-on-kept-answer",
	"false-left-to-default",
	"fewer-distinct-points",
	"files-lost-with-machine",
	"first-tasks-failed",
	"folder-gained-records",
	"index-has-labels",
	"inner-job-reused",
	"instances-lack-conda",
	"job-failure-not-checked",
	"job-not-awaited",
	"job-of-other-project",
	"kept-outputs-missing",
	"limit-outside-task",
	"listed-file-removed",
	"litter-left-out",
	"login-variables-dropped",
	"memory-limit-exceeded",
	"memory-sum-above-limit",
	"nested-job-budget",
	"no-checkpoint-saved",
	"node-check-pending",
	"node-disconnected",
	"node-without-images",
	"older-cluster",
	"other-file-used",
	"outputs-not-checked",
	"outputs-restored",
	"partition-not-passed",
	"pool-needs-wait",
	"processes-left-running",
	"random-generator-copied",
	"receiver-missing",
	"record-file-unreadable",
	"records-failed",
	"records-without-row",
	"redirect-not-kept",
	"results-as-source",
	"results-file-shared",
	"results-in-task-folder",
	"reused-log-deleted",
	"rows-matched-by-guess",
	"rows-maybe-shifted",
	"rows-outlive-job",
	"sbatch-implied",
	"sbatch-option-ignored",
	"schedules-not-served",
	"script-needs-bash",
	"script-run-as-command",
	"script-variables-not-passed",
	"several-leaders",
	"shell-stays-here",
	"sidecars-not-sent",
	"slurm-allocation-shared",
	"slurm-array-held-back",
	"spending-unknown",
	"spot-node-lost",
	"srun-without-allocation",
	"submit-folder-moved",
	"table-not-written",
	"tasks-paused",
	"teams-needs-cards",
	"transform-not-applied",
	"trial-failed",
	"unchecked-command",
	"unnamed",
	"value-not-finite",
	"value-not-kept",
	"volley-imported-late",
	"windows-line-ends",
	"written-file-gone",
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
