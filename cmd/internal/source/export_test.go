// SPDX-License-Identifier: Apache-2.0

package source

import (
	"context"
	"crypto/sha256"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/internal/testing/foreigntest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// memoryStore has contents by their digests.
type memoryStore map[string]string

func (s memoryStore) ReadBlob(_ context.Context, digest []byte, w io.Writer) error {
	text, ok := s[string(digest)]
	if !ok {
		return fs.ErrNotExist
	}
	_, err := io.WriteString(w, text)
	return err
}

func (s memoryStore) ReadOutput(ctx context.Context, _ string, digest []byte, w io.Writer) error {
	return s.ReadBlob(ctx, digest, w)
}

func (s memoryStore) addInput(name, text string) *volleyv1.Input {
	digest := sha256.Sum256([]byte(text))
	s[string(digest[:])] = text
	return &volleyv1.Input{Path: name, Digest: digest[:], Size: int64(len(text))}
}

func TestJobFileKeepsEveryText(t *testing.T) {
	t.Parallel()
	texts := []string{
		"", " a", "a ", "no", "~", "null", "1e3", "0x10", "007", "1_000", "1:30", ".5", "-1", "-", "- a", "a: b", "a #b", "#", "[", "a,b", "*a", "&a", "!a", "%", "@", "`", "|", ">",
		"'", `"`, `\n`, "a\nb", "a\n\n", "\n", " a\n b", "a\tb", "a\r\n", "日本語", "\u2028", "\x1b[0m", "<<", "?", "2024-05-01", ".inf", strings.Repeat("long text ", 30),
	}
	sweep := &volleyv1.Sweep{Sampler: volleyv1.Sampler_SAMPLER_GRID}
	spec := &volleyv1.JobSpec{SubmitDir: "/p", Command: append([]string{"echo"}, texts...), Space: &volleyv1.Space{Kind: &volleyv1.Space_Sweep{Sweep: sweep}}}
	values := []sharding.Value{sharding.FloatValue(1.25e-7), sharding.IntValue(-3), sharding.BoolValue(false), sharding.JSONValue(`{"a":[1.50,"no",null]}`)}
	for _, text := range texts {
		values = append(values, sharding.StringValue(text))
	}
	for i, value := range values {
		name := "p" + strings.Repeat("x", i)
		sweep.Params = append(sweep.Params, &volleyv1.Param{Name: name, Axis: &volleyv1.Param_Choices{Choices: &volleyv1.Choices{Values: []*volleyv1.Value{value.Proto()}}}})
		spec.Env = append(spec.Env, &volleyv1.EnvVar{Name: name, Value: value.String()})
	}
	original := &Task{Name: "1:0", Job: &volleyv1.Job{Id: "1", Name: "a", Size: 1}, Spec: spec}
	dir := t.TempDir()
	if _, err := Export(t.Context(), memoryStore{}, original, dir); err != nil {
		t.Fatal(err)
	}
	loaded, err := jobfile.Load(t.Context(), filepath.Join(dir, JobFile), jobfile.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer loaded.Close()
	describe := func(spec *volleyv1.JobSpec) []string {
		point, err := (&Task{Spec: spec}).findPoint()
		if err != nil {
			t.Fatal(err)
		}
		lines := append([]string{point.String()}, spec.GetCommand()...)
		for _, v := range spec.GetEnv() {
			lines = append(lines, v.GetValue())
		}
		return lines
	}
	if diff := cmp.Diff(describe(spec), describe(loaded.Spec)); diff != "" {
		t.Error(diff)
	}
}

func TestFailedExportLeavesNothing(t *testing.T) {
	t.Parallel()
	store := memoryStore{}
	damaged := store.addInput("b.py", "b")
	store[string(damaged.GetDigest())] = "other"
	outside := t.TempDir()
	for name, inputs := range map[string][]*volleyv1.Input{
		"damaged content":    {damaged},
		"a path of no file":  {{Path: "c.py", Digest: make([]byte, sha256.Size)}},
		"a link to the host": {{Path: "out", Link: outside}, store.addInput("out/x", "x")},
	} {
		dir := t.TempDir()
		spec := &volleyv1.JobSpec{SubmitDir: "/p", Run: "true", Inputs: append(inputs, store.addInput("a.py", "a"))}
		_, err := Export(t.Context(), store, &Task{Name: "1", Job: &volleyv1.Job{Id: "1", Name: "a"}, Spec: spec}, dir)
		left, _ := os.ReadDir(dir)
		escaped, _ := os.ReadDir(outside)
		if err == nil || len(left)+len(escaped) > 0 {
			t.Errorf("%s: error %v, left %v, outside %v", name, err, left, escaped)
		}
	}
}

func TestCompare(t *testing.T) {
	t.Parallel()
	store := memoryStore{}
	newSpec := func(version, code, binary string, more ...*volleyv1.Input) *volleyv1.JobSpec {
		recipe := &volleyv1.EnvironmentRecipe{Python: "3.11", Packages: &volleyv1.PackageLists{Requirements: []string{"same==1", "solver==" + version}}}
		inputs := append(more, store.addInput("a.py", code), store.addInput("b.bin", binary), store.addInput("api-key.txt", version))
		return &volleyv1.JobSpec{SubmitDir: "/p", Inputs: inputs, SourceRecord: &volleyv1.SourceRecord{Environment: &volleyv1.Environment{Recipe: recipe}}}
	}
	specs := [2]*volleyv1.JobSpec{newSpec("1", "x = 1\n", "\x00a"), newSpec("2", "x = 22\r\n", "\x00b", store.addInput("new.py", "y\n"))}
	got, err := Compare(t.Context(), store, specs, [2]string{"1", "2"}, 9)
	want := []Difference{
		{Name: "package solver", Values: [2]string{"1", "2"}},
		{Name: "file a.py", Values: [2]string{"6 B", "8 B"}, IsFile: true, Diff: "--- 1/a.py\n+++ 2/a.py\n@@ -1 +1 @@\n-x = 1\n+x = 22\n"},
		{Name: "file api-key.txt", Values: [2]string{"1 B", "1 B, other content"}, IsFile: true},
		{Name: "file b.bin", Values: [2]string{"2 B", "2 B, other content"}, IsFile: true},
		{Name: "file new.py", Values: [2]string{"", "2 B"}, IsFile: true, Diff: "--- /dev/null\n+++ 2/new.py\n@@ -0,0 +1 @@\n+y\n"},
	}
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Error(err, diff)
	}
}

func TestFailedExportKeepsWhatOthersHaveWritten(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	foreigntest.Plant(t, dir, "src/notes", "job.yaml") // after Export has found the folder empty
	err := writeFolder(t.Context(), nil, dir, "", []entry{{name: "src/lib/a.py", text: []byte("a")}, {name: "job.yaml", text: []byte("b")}})
	if left, _ := os.ReadDir(dir + "/src"); err == nil || len(left) != 1 {
		t.Errorf("error %v, left %v", err, left)
	}
}
