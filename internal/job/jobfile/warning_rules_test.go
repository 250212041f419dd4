// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/text/finding"
)

// formatRules leaves out the rules that are defaults.
func formatRules(spec jobSpec) string {
	ownOf := func(names []string, action finding.Action) []string {
		return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
			return slices.ContainsFunc(defaultRows, func(row defaultRow) bool { return row.key == "warnings."+name && row.value == string(action) })
		})
	}
	rules := spec.GetWarningRules()
	return fmt.Sprint(ownOf(rules.GetIgnore(), finding.Ignore), ownOf(rules.GetWarn(), finding.Warn), ownOf(rules.GetError(), finding.Fail))
}

func TestRuleForAllKindsAllowsNoError(t *testing.T) {
	t.Parallel()
	file, err := parse("job.yaml", []byte("run: a\nwarnings: ignore"), Options{})
	if err != nil {
		t.Fatal(err)
	}
	for _, kind := range finding.Kinds() {
		if got := finding.ActionFor(file.Spec.GetWarningRules(), kind.New("", "")); (got == finding.Fail) != (kind.Default == finding.Fail) {
			t.Errorf("the rule for %s is %s", kind.Name, got)
		}
	}
}

func TestWarningRules(t *testing.T) {
	t.Parallel()
	kinds := finding.Kinds()
	outside := kinds[slices.IndexFunc(kinds, func(k *finding.Kind) bool { return k.IsOutsideJobs })]
	for _, tt := range []struct{ value, set, want string }{
		{"error", "", "[] [] [all]"},
		{"{unnamed: warn, all: ignore}", "", "[all] [unnamed] []"},
		{"{warn: [record-file-unreadable]}", "", "[] [record-file-unreadable] []"},
		{"{ignore: [unnamed, older-cluster], error: all}", "", "[older-cluster unnamed] [] [all]"},
		{"error", "warnings.unnamed=ignore", "[unnamed] [] [all]"},
		{"{error: [unnamed]}", "warnings.unnamed=ignore", "[unnamed] [] []"},
		{"{unnamed: error}", "warnings.ignore=[unnamed]", "[unnamed] [] []"},
		{"warn", "", "[] [all] []"},
		{"error\nsteps: {a: {warnings: {ignore: [unnamed]}}}", "", "[unnamed] [] [all]"},
		{"{unnamed: error}\nsteps: {a: {warnings: ignore}}", "steps.a.warnings.unnamed=warn", "[all] [unnamed] []"},
		{"{lfs_pointer: ignore}", "", `did you mean "lfs-pointer"?`},
		{"{unnamed: ignor}", "", "did you mean ignore?"},
		{"{unnamed: }", "", "must be one of ignore, warn, error"},
		{"{ignore: [unnamed], error: [unnamed]}", "", "is both ignore and error"},
		{"{ignore: [[unnamed]]}", "", "a list is no kind of warning"},
		{"{" + outside.Name + ": ignore}", "", "a job cannot change it"},
		{"false", "", "`warnings: ignore` for all"},
		{"[unnamed]", "", "`warnings: {KIND: ignore}`"},
	} {
		file, err := parse("job.yaml", []byte("run: a\nwarnings: "+tt.value), Options{Set: strings.Fields(tt.set)})
		got := fmt.Sprint(err)
		if err == nil {
			got = formatRules(append(file.steps, file)[0].Spec)
		}
		if !strings.Contains(got, tt.want) {
			t.Errorf("%q with %q: got %s, want %s", tt.value, tt.set, got, tt.want)
		}
	}
}
