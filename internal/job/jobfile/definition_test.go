// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/volley-batch/volley/internal/image/imagetest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestParametersOfFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	l := loadIn(t, dir, "command: [perl, -MRef::Util]", Options{})
	if l.Spec.GetCommand()[1] != "-MRef::Util" || len(l.Warnings) != 1 || !strings.Contains(l.Warnings[0].Text, "literally") {
		t.Errorf("without parameters: %q, %v", l.Spec.GetCommand(), l.Warnings)
	}
	const nodes = "multiNode: {nodes: 2, groups: [{nodes: '1', command: [echo, 'Ref::n']}]}\nrun: echo Ref::n\nparameters: {n: 010}"
	if l = loadIn(t, dir, nodes, Options{}); l.Spec.GetRun() != "echo 010" || l.Spec.GetMultiNode().GetGroups()[0].GetCommand()[1] != "010" {
		t.Errorf("bound: %v", l.Spec)
	}
	if d := loadIn(t, dir, nodes, Options{Register: true}).Definition; d.GetSpec().GetRun() != "echo Ref::n" || d.GetSpec().GetMultiNode().GetGroups()[0].GetCommand()[1] != "Ref::n" {
		t.Errorf("registered: %v", d)
	}
	for text, want := range map[string]string{
		"parameters: {lr: [1, 2]}\nrun: a":        "parameters.lr must be one value",
		"parameters: [a]\nrun: a":                 "must be a mapping",
		"parameters: {a: b}\nrun: echo `Ref::a`":  "backquotes",
		"tags: {a: [b]}\nrun: a":                  "must be text",
		"tags: {'': b}\nrun: a":                   "1 to 128",
		"parameters: {}\ncommand: [ls, 'Ref::a']": "the parameter a has no value",
	} {
		path := filepath.Join(dir, "bad.yaml")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		loadErrors(t, path, Options{}, want)
	}
}

func TestDefinitionFollowsItsTag(t *testing.T) {
	registry := imagetest.NewRegistry(t)
	push := func(content string) string {
		return registry.Push("app:1", imagetest.Image{Layers: []imagetest.Layer{imagetest.Tar(imagetest.File("a", content))}})
	}
	name := push("old")
	registry.RequireLogin("me", "secret")
	t.Setenv("DOCKER_CONFIG", registry.DockerConfig("me", "secret"))
	o := Options{CacheDir: t.TempDir(), Register: true}
	following := loadIn(t, t.TempDir(), "image: {name: "+name+", login: submitter}\nrun: a", o)
	pinned := loadIn(t, t.TempDir(), "image: {name: "+name+", user: image}\nrun: a", o)
	if len(pinned.Warnings) != 1 || following.Definition.GetSpec().GetSecrets()[0].GetValue() != "" {
		t.Errorf("warnings %v, or the login is stored", pinned.Warnings)
	}
	push("new")
	for registered, follows := range map[*Loaded]bool{following: true, pinned: false} {
		l, err := LoadDefinition(t.Context(), registered.Definition, nil, Options{})
		if err != nil {
			t.Fatal(err)
		}
		digest := l.Spec.GetContainer().GetImage().GetDigest()
		if digest == "" || follows != (digest != registered.Spec.GetContainer().GetImage().GetDigest()) || follows && l.Spec.GetSecrets()[0].GetValue() == "" {
			t.Errorf("follows the tag: %t; the job has the digest %q, or no login", follows, digest)
		}
	}
}

func TestOverridesOfDefinition(t *testing.T) {
	t.Parallel()
	specOf := func(text string) *volleyv1.JobSpec {
		spec := &volleyv1.JobSpec{}
		if err := prototext.Unmarshal([]byte(text), spec); err != nil {
			t.Fatal(err)
		}
		return spec
	}
	for _, tt := range []struct {
		defined, want string
		o             Options
	}{
		{`resources {cpu_milli: 2000 gpu: 1 gpu_request {model: "x"}}`, `resources {cpu_milli: 2000 memory_bytes: 1048576}`, Options{Set: []string{"resources.gpu=0", "resources.memory=1MiB"}}},
		{`resources {gpu: 1}`, `resources {cpu_milli: 3000}`, Options{Set: []string{"resources={cpu: 3}"}}},
		{`retry {attempts: 2 rules {on_exit_code: "3"}}`, `retry {attempts: 5 rules {on_exit_code: "3"}}`, Options{Set: []string{"retry.attempts=5"}}},
		{`placement {pool: "p" zone: "z"} labels {key: "a"}`, `placement {pool: "q" zone: "z"} labels {key: "a"} labels {key: "b" value: "1"}`, Options{Set: []string{"placement.pool=q", "labels.b=1"}}},
		{`limits {name: "a"} depends_on {job_id: "x"}`, `limits {name: "b"} depends_on {job_id: "y" type: DEPENDENCY_TYPE_WHOLE}`, Options{Set: []string{"limits=b", "dependsOn=[{job: y}]"}}},
		{`env {name: "A"} secrets {name: "B"}`, `env {name: "A" value: "{{x}}"} env {name: "B" value: "b"}`, Options{Env: []string{"A={x}", "B=b"}}},
		{`aws {} container {image {name: "host"}}`, `aws {} container {image {name: "host"}} env {name: "A" value: "{x}"}`, Options{Env: []string{"A={x}"}}},
	} {
		l, err := LoadDefinition(t.Context(), &volleyv1.Definition{Name: "d", Revision: 1, Spec: specOf(tt.defined)}, nil, tt.o)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(specOf(tt.want+` origin {definition: "d:1"}`), l.Spec, protocmp.Transform()); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tt.defined, diff)
		}
	}
}
