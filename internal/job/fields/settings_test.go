// SPDX-License-Identifier: Apache-2.0

package fields

import (
	"slices"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func parseSpec(t *testing.T, text string) *volleyv1.JobSpec {
	t.Helper()
	spec := &volleyv1.JobSpec{}
	if err := prototext.Unmarshal([]byte(text), spec); err != nil {
		t.Fatal(err)
	}
	return spec
}

func TestEveryFieldCountsUnlessExempt(t *testing.T) {
	t.Parallel()
	for _, p := range allPaths() {
		stored := p[:len(p)-1].fill(&volleyv1.JobSpec{})
		if p.String() == "secrets.value" {
			stored = p.fill(stored)
		}
		wanted := p.fill(stored)
		isExempt := slices.ContainsFunc(p.rows(), func(r row) bool { return r.has(planned | incidental) })
		if got := DifferingSettings(stored, wanted); (len(got) == 0) != isExempt {
			t.Errorf("%s is exempt: %t, and the differences are %q", p, isExempt, got)
		}
		if got := DifferingSettings(wanted, p.fill(stored)); len(got) > 0 {
			t.Errorf("%s: equal jobs differ in %q", p, got)
		}
	}
}

func TestDifferingSettings(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name, stored, wanted string
		want                 []string
	}{
		{"several", `grace_ms: 1 stop: {} notify: {to: "a"}`, `grace_ms: 2 notify: {to: "b"}`, []string{"grace", "stop", "notify"}},
		{"each key once", `checkpoint: {keep_last: 1 keep_best: 1}`, `checkpoint: {every_ms: 5}`, []string{"checkpoint.every", "checkpoint.keep"}},
		{"an empty message is a setting", ``, `max_failures: {}`, []string{"maxFailures"}},
		{"a longer list", `limits: {name: "a"}`, `limits: [{name: "a"}, {name: "b"}]`, []string{"limits"}},
		{
			"what the coordinator fills in",
			`queue: "default" group: "vision" warnings: "w" checkpoint: {dir: "." whole_dir: true from: "4" sources: {}}`,
			`checkpoint: {dir: "." from: "train"}`, nil,
		},
		{"another queue and group", `queue: "gpu" group: "vision"`, `group: "speech"`, []string{"queue", "group"}},
		{"another shell", `base_env: "PATH=/a"`, `base_env: "PATH=/b"`, nil},
		{"a secret as the API returns it", `secrets: {name: "A"}`, `secrets: {name: "A" value: "1"}`, nil},
		{"secrets in another order", `secrets: [{name: "A" value: "1"}, {name: "B" value: "2"}]`, `secrets: [{name: "B" value: "2"}, {name: "A" value: "1"}]`, nil},
		{
			"secrets changed, removed and added",
			`secrets: [{name: "A" value: "1"}, {name: "B"}]`, `secrets: [{name: "A" value: "2"}, {name: "C"}]`,
			[]string{"secrets.A", "secrets.B", "secrets.C"},
		},
		{
			"steps",
			`flow: {day: "2026-01-01" steps: [{name: "a" spec: {}}, {name: "b" spec: {grace_ms: 1}}]} notify: {}`,
			`flow: {timeout_ms: 1 steps: [{name: "a" may_fail: true spec: {}}, {name: "b" spec: {secrets: {name: "A"}}}]}`,
			[]string{"steps.a.mayFail", "steps.b.grace", "steps.b.secrets.A", "flowTimeout", "notify"},
		},
		{"another step", `flow: {steps: {name: "a" may_fail: true}}`, `flow: {steps: {name: "b"}}`, []string{"steps"}},
	} {
		if got := DifferingSettings(parseSpec(t, tt.stored), parseSpec(t, tt.wanted)); !slices.Equal(got, tt.want) {
			t.Errorf("%s: %q, want %q", tt.name, got, tt.want)
		}
	}
	if got := DifferingSettings(nil, &volleyv1.JobSpec{GraceMs: 1}); !slices.Equal(got, []string{"grace"}) {
		t.Errorf("without a stored spec: %q", got)
	}
}

func TestValuesFromTheQueueAreNoSettings(t *testing.T) {
	t.Parallel()
	stored := &volleyv1.JobSpec{TimeoutMs: 5000, TimeoutFromQueue: true, Resources: &volleyv1.Resources{DiskBytes: 1 << 30, DiskFromQueue: true}}
	for _, wanted := range []*volleyv1.JobSpec{{}, {Resources: &volleyv1.Resources{}}} {
		if keys := DifferingSettings(stored, wanted); len(keys) > 0 {
			t.Errorf("%v differs in %v", wanted, keys)
		}
	}
	if keys := DifferingSettings(stored, &volleyv1.JobSpec{TimeoutMs: 9000}); len(keys) != 1 {
		t.Errorf("a job with its own timeout differs in %v", keys)
	}
}
