// SPDX-License-Identifier: Apache-2.0

package definition

import (
	"cmp"
	"strings"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/testing/protocmp"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func specOf(t *testing.T, text string) *volleyv1.JobSpec {
	t.Helper()
	spec := &volleyv1.JobSpec{}
	if err := prototext.Unmarshal([]byte(text), spec); err != nil {
		t.Fatal(err)
	}
	return spec
}

func TestBind(t *testing.T) {
	t.Parallel()
	for spec, want := range map[string]string{
		`command: ["Ref::a", "-xRef::a", "Ref::b"] env {name: "E" value: "Ref::a"}`:   `command: ["{{x}} y", "-x{{x}} y", "Ref::b"] env {name: "E" value: "{{x}} y"}`,
		`aws {} command: ["{{y}} Ref::a"] env {name: "E" value: "Ref::a"}`:            `aws {} command: ["{{y}} {x} y"] env {name: "E" value: "Ref::a"}`,
		`multi_node {groups {command: ["Ref::a"]} groups {run: "ls Ref::a {index}"}}`: `multi_node {groups {command: ["{{x}} y"]} groups {run: "ls '{{x}} y' {index}"}}`,
		`run: "#!/usr/bin/perl\nuse Ref::Util;"`:                                      `run: "#!/usr/bin/perl\nuse Ref::Util;"`,
	} {
		got := specOf(t, spec)
		if err := Bind(got, map[string]string{"a": "{x} y"}); err != nil {
			t.Fatal(err)
		}
		if diff := gocmp.Diff(specOf(t, want+` origin {parameters {key: "a" value: "{x} y"}}`), got, protocmp.Transform()); diff != "" {
			t.Errorf("%s (-want +got):\n%s", spec, diff)
		}
	}
	err := Bind(specOf(t, `run: "#!/usr/bin/env python3\nprint('Ref::a')"`), map[string]string{"a": "'"})
	if err == nil || !strings.HasPrefix(err.Error(), "run: Ref::a cannot be quoted") {
		t.Errorf("a value in Python: %v", err)
	}
}

func TestChecks(t *testing.T) {
	t.Parallel()
	defaults := List(map[string]string{"unused": "1"})
	for _, tt := range []struct {
		spec, want string
		given      map[string]string
	}{
		{`command: ["Ref::in-file"]`, "", map[string]string{"in-file": "", "unused": "2"}},
		{`run: "#!/usr/bin/perl\nuse Ref::Util;"`, "", nil},
		{`command: ["Ref::a"]`, "the parameter a has no value: add --param a=VALUE", nil},
		{`run: "Ref::b Ref::a Ref::b"`, "the parameters a, b have no value: add --param NAME=VALUE for each", nil},
		{`command: ["Ref::a"]`, `there is no parameter "A": the parameters are a, unused`, map[string]string{"A": ""}},
	} {
		spec, got := specOf(t, tt.spec), ""
		if err := cmp.Or(CheckKnown(spec, defaults, tt.given), CheckComplete(spec, Merge(defaults, tt.given))); err != nil {
			got = err.Error()
		}
		if got != tt.want {
			t.Errorf("%s with %v: %q, want %q", tt.spec, tt.given, got, tt.want)
		}
	}
}
