// SPDX-License-Identifier: Apache-2.0

package source

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/job/nodefacts"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestChooseEnvironment(t *testing.T) {
	t.Parallel()
	withLines := func(complete bool, lines ...string) *volleyv1.JobSpec {
		recipe := &volleyv1.EnvironmentRecipe{Packages: &volleyv1.PackageLists{Requirements: lines, Complete: complete}}
		return &volleyv1.JobSpec{Environment: &volleyv1.Environment{Source: "requirements.txt", Recipe: recipe}}
	}
	tracked := &volleyv1.JobSpec{Provenance: &volleyv1.Provenance{Tracking: &volleyv1.ReadTracking{Python: true, Packages: []*volleyv1.InstalledPackage{
		{Environment: ".venv"},
		{Environment: ".venv", Name: "pip", Version: "24"},
		{Environment: ".venv", Name: "scikit_learn", Version: "1.7"},
		{Environment: ".venv", Name: "mine", Version: "0.1"},
	}}}}
	for _, c := range []struct {
		name    string
		spec    *volleyv1.JobSpec
		nodeHad string
		want    []string
		warning string
	}{
		{name: "no Python", spec: &volleyv1.JobSpec{}},
		{name: "installed", spec: withLines(true, "a==1.0", "b @ git+https://example.org/b@12"), nodeHad: "a 1.0.0", want: []string{"a==1.0", "b @ git+https://example.org/b@12"}},
		{name: "the node's own Python", spec: withLines(true, "a==1.0", "b==2"), nodeHad: "a 3.0", want: []string{"a==3.0"}},
		{name: "a file without versions", spec: withLines(false, "a>=1", "b==2.*", "c[x]==1; os_name == 'posix'"), want: []string{"a>=1", "b==2.*", "c[x]==1; os_name == 'posix'"}, warning: "no exact version of a, b,"},
		{name: "a file, and what the node has built", spec: withLines(false, "A_b>=1"), nodeHad: "a_b 1.5", want: []string{"A_b>=1", "a-b==1.5"}},
		{name: "a job of 0.4.0", spec: tracked, want: []string{"scikit-learn==1.7"}, warning: "but not that of Python"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			task := &Task{Spec: c.spec, NodeFacts: []*volleyv1.NodeFact{{Kind: nodefacts.Module, Text: c.nodeHad}}}
			env, warnings := chooseEnvironment(task, []string{"mine"})
			lists := env.GetRecipe().GetPackages()
			if diff := cmp.Diff(c.want, slices.Concat(lists.GetRequirements(), lists.GetConstraints())); diff != "" {
				t.Error(diff)
			}
			if got := strings.Join(finding.Sentences(warnings), "\n"); !strings.Contains(got, c.warning) || (c.warning == "" && got != "") {
				t.Errorf("warnings: %q, want %q", got, c.warning)
			}
		})
	}
}
