// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/testing/protocmp"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// TestVariables: the tasks get what the submitter has, byte for byte; secrets are no part
// of what a point is.
func TestVariables(t *testing.T) {
	t.Parallel()
	dir := tree(t, map[string]string{
		"job.yaml":   "run: a\nenv: {A: b}\npassEnv: [P, discovery.type]\nsecrets: [TOKEN]",
		"unset.yaml": "run: a\npassEnv: [P, PRJ]\nsecrets: [TOKEN, TOKE]",
		"large.yaml": "run: a\nsecrets: [LARGE]",
	})
	vars := map[string]string{"P": "{index} {{x}} ${HOME} {", "discovery.type": "", "TOKEN": "{index}", "LARGE": strings.Repeat("x", maxVariable+1)}
	o := Options{Getenv: func(name string) (string, bool) { v, ok := vars[name]; return v, ok }}
	load := func() *volleyv1.JobSpec {
		l, err := Load(t.Context(), filepath.Join(dir, "job.yaml"), o)
		if err != nil {
			t.Fatal(err)
		}
		return l.Spec
	}
	spec := load()
	text, err := sharding.Expand(spec.Env[1].Value, func(string) (string, bool) { return "", false })
	if err != nil || text != vars["P"] || len(spec.Env) != 3 || spec.Env[2].Name != "discovery.type" {
		t.Errorf("env is %v: the task gets %q, %v", spec.Env, text, err)
	}
	if d := cmp.Diff([]*volleyv1.Secret{{Name: "TOKEN", Value: "{index}"}}, spec.Secrets, protocmp.Transform()); d != "" {
		t.Error(d)
	}
	id := func() sharding.ID { return sharding.JobIdentity(load()) }
	before := id()
	vars["TOKEN"] = "another"
	if id() != before {
		t.Error("with another secret it is another point")
	}
	vars["P"] = "another"
	if id() == before {
		t.Error("with another variable it is the same point")
	}
	ds := loadErrors(t, filepath.Join(dir, "unset.yaml"), o, "passEnv[1]: the variable PRJ is not set")
	if len(ds) != 2 || ds[1].Line != 3 || ds[1].Column != 18 || !strings.Contains(ds[1].Message, "TOKE is not set") {
		t.Errorf("%v", ds)
	}
	ds = loadErrors(t, filepath.Join(dir, "large.yaml"), o, "the maximum is")
	if strings.Contains(ds[0].String(), "xx") {
		t.Error("the error has the secret")
	}
}
