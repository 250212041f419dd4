// SPDX-License-Identifier: Apache-2.0

package batchstep

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func checkEqual[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("%s (-want +got):\n%s", what, diff)
	}
}

func TestHandoverOfLargeScript(t *testing.T) {
	t.Parallel()
	text := make([]byte, 300<<10)
	rand.Read(text)
	variables, err := (&Job{Script: &volleyv1.BatchScript{Text: text}, ID: 17}).Encode()
	if err != nil {
		t.Fatal(err)
	}
	for _, variable := range variables {
		if len(variable) >= 128<<10 {
			t.Errorf("a variable has %d bytes", len(variable))
		}
	}
	env := newEnvironment(append(variables, (&Task{Index: 3}).Encode(), "OWN=1"))
	job, task, err := takeHandover(env)
	if err != nil {
		t.Fatal(err)
	}
	checkEqual(t, "script is the same", bytes.Equal(job.Script.GetText(), text), true)
	checkEqual(t, "job and index", []uint64{job.ID, task.Index}, []uint64{17, 3})
	checkEqual(t, "variables left", env.list(), []string{"OWN=1"})
}

func TestRawStringsKeepBytes(t *testing.T) {
	t.Parallel()
	want := rawStrings{"caf\xe9", "", "a b"}
	text, err := json.Marshal(want)
	if err != nil {
		t.Fatal(err)
	}
	var got rawStrings
	if err := json.Unmarshal(text, &got); err != nil {
		t.Fatal(err)
	}
	checkEqual(t, "strings", got, want)
}

func TestListExportedValues(t *testing.T) {
	t.Parallel()
	for export, want := range map[string][]string{
		"":                 nil,
		"NONE":             nil,
		"ALL,A=1,B,C=":     {"A=1", "C="},
		`L='1,2',M="it's"`: {"L=1,2", "M=it's"},
	} {
		checkEqual(t, export, ListExportedValues(export), want)
	}
}

func TestMayResetPath(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		firstLine, text string
		want            bool
	}{
		{"/bin/bash -e", "python profile.py", false},
		{"/bin/bash -el", "", true},
		{"/usr/bin/env -S bash --login", "", true},
		{"/bin/bash", "set -e; source ~/.bashrc", true},
		{"/bin/bash", ". /etc/profile", true},
		{"/bin/bash", "export PATH=/usr/bin:/bin\n", true},
		{"/bin/bash", "export PATH=/opt/bin:$PATH\n", false},
	} {
		checkEqual(t, c.firstLine+": "+c.text, mayResetPath([]string{c.firstLine}, c.text), c.want)
	}
}

func TestNameNodes(t *testing.T) {
	t.Parallel()
	lookUp := func(name string) []string {
		return map[string][]string{"a": {"10.0.0.1"}, "debian": {"127.0.1.1"}}[name]
	}
	nodes := []Node{
		{Worker: "a", Address: "10.0.0.1"},
		{Worker: "debian", Address: "10.0.0.2"},
		{Worker: "unknown", Address: "10.0.0.3"},
		{Worker: "a", Address: "10.0.0.1"},
		{Worker: "a", Address: "10.0.0.1"},
	}
	checkEqual(t, "names", nameNodes(nodes, lookUp), []string{"a", "10.0.0.2", "10.0.0.3", "10.0.0.1", "127.0.0.2"})
}

func TestChooseFolders(t *testing.T) {
	t.Parallel()
	own := t.TempDir()
	other := t.TempDir()
	for name, c := range map[string]struct {
		identity, chdir string
		hasWorkdir      bool
		top, start      string
	}{
		"workdir has --chdir already": {hasWorkdir: true, chdir: "sub", top: own, start: "/task"},
		"the very folder":             {identity: FolderIdentity(own), chdir: "sub", top: own, start: own + "/sub"},
		"another of that name":        {identity: FolderIdentity(other), top: "/task", start: "/task"},
		"no identity":                 {chdir: own + "/sub", top: "/task", start: "/task/sub"},
		"a folder beside it":          {chdir: own + "2", top: "/task", start: own + "2"},
	} {
		job := &Job{Script: &volleyv1.BatchScript{FolderIdentity: c.identity}, SubmitDir: own, HasWorkdir: c.hasWorkdir}
		f := chooseFolders(job, "/task", c.chdir)
		checkEqual(t, name, []string{f.top, f.start}, []string{c.top, c.start})
	}
}

func twoNodes() *allocation {
	return &allocation{Nodes: []allocatedNode{{Name: "a", Ranks: 2, CPUs: 4}, {Name: "b", Ranks: 2, CPUs: 4}}, Ranks: 4, CPUsPerRank: 2, GPUsPerNode: 2}
}

func planFor(t *testing.T, line string, variables ...string) (*srunPlan, error) {
	t.Helper()
	env := newEnvironment(variables)
	plan, err := parseSrun(strings.Fields(line+" program"), env)
	if err != nil {
		t.Fatal(err)
	}
	return plan, plan.layOut(twoNodes(), env)
}

func TestLayOut(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		line, variables string
		ranks, nodes    []int // nil: an error
	}{
		{"", "", []int{1, 1}, []int{0, 1}},
		{"", "SLURM_NTASKS=4", []int{2, 2}, []int{0, 1}},
		{"-n3", "SLURM_NTASKS=4", []int{2, 1}, []int{0, 1}},
		{"-n1", "SLURM_NTASKS=4", []int{1}, []int{0}},
		{"-N1", "SLURM_NTASKS=4 SLURM_NTASKS_PER_NODE=2", []int{2}, []int{0}},
		{"--ntasks-per-node=1", "SLURM_NTASKS=4", []int{1, 1}, []int{0, 1}},
		{"-n4 --ntasks-per-node=3", "", []int{3, 1}, []int{0, 1}},
		{"-N1 -n1 -w b", "", []int{1}, []int{1}},
		{"-N1 -n2 -r1", "", []int{2}, []int{1}},
		{"-n2 -x a", "", []int{2}, []int{1}},
		{"-n16", "", []int{8, 8}, []int{0, 1}},
		{"-N3", "", nil, nil},
		{"-w c", "", nil, nil},
		{"-r2", "", nil, nil},
	} {
		name := c.line + " " + c.variables
		plan, err := planFor(t, c.line, strings.Fields(c.variables)...)
		checkEqual(t, name+": fails", err != nil, c.ranks == nil)
		if err != nil {
			continue
		}
		var nodes []int
		g, _ := newLedger(twoNodes()).tryToGrant(&plan.claim)
		for _, place := range g.Places {
			nodes = append(nodes, place.Node)
		}
		checkEqual(t, name, [][]int{plan.ranksOfNodes, nodes}, [][]int{c.ranks, c.nodes})
	}
}

func TestLedger(t *testing.T) {
	t.Parallel()
	l := newLedger(twoNodes())
	try := func(line string) *grant {
		plan, err := planFor(t, line)
		if err != nil {
			t.Fatal(err)
		}
		g, _ := l.tryToGrant(&plan.claim)
		return g
	}
	first := try("-n1 --gres=gpu:1")
	checkEqual(t, "another GPU", try("-n1 --gres=gpu:1"), &grant{Step: 1, Places: []place{{Node: 0, CPUs: 2, GPUs: []int{1}}}})
	checkEqual(t, "a full node", try("-n1 -w a"), nil)
	checkEqual(t, "the next node", try("-n1 -c4"), &grant{Step: 2, Places: []place{{Node: 1, CPUs: 4}}})
	checkEqual(t, "a full job", try("-n1"), nil)
	checkEqual(t, "overlap", try("-n1 --overlap"), &grant{Step: 3, Places: []place{{Node: 0, CPUs: 2}}})
	l.release(first)
	checkEqual(t, "what was released", try("-n1 --gpus=1"), &grant{Step: 4, Places: []place{{Node: 0, CPUs: 2, GPUs: []int{0}}}})
}

func TestRankWriter(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	first := &rankWriter{to: &out, label: "0: "}
	second := &rankWriter{to: &out, label: "1: "}
	for _, err := range []error{first.write([]byte("a")), second.write([]byte("b\nc")), first.write([]byte("d\ne\n")), second.finish()} {
		if err != nil {
			t.Fatal(err)
		}
	}
	checkEqual(t, "output", out.String(), "1: b\n0: ad\n0: e\n1: c\n")
}

func TestDescribeFailure(t *testing.T) {
	t.Parallel()
	checkEqual(t, "exit", describeFailure(failure{"a", exitStatus{Code: 3}}, []int{3, 0, 1}), "srun: error: a: tasks 0-1,3: Exited with exit code 3")
	checkEqual(t, "signal", describeFailure(failure{"a", exitStatus{Code: 137, Signal: syscall.SIGKILL}}, []int{2}), "srun: error: a: task 2: Killed")
}

func TestAdaptLaunch(t *testing.T) {
	t.Parallel()
	launch := &nodeLaunch{
		MainNode: &description{NodeEnv: rawStrings{"PATH=/p0:/bin0", "HOME=/h0", "GONE=1", "VOLLEY_SOCKET=s0"}, TopDir: "/copy0", PrivateDir: "/p0"},
		Env:      rawStrings{"PATH=/copy0/bin:/p0:/bin0", "HOME=/h0", "VOLLEY_SOCKET=s0", "DATA=/copy0/data", "CUDA_VISIBLE_DEVICES=7"},
		Ranks:    []rankLaunch{{Command: rawStrings{"/copy0/train", "-v"}}},
		Dir:      rawStrings{"/copy0/sub"},
	}
	adaptLaunch(launch, environment{"PATH": "/p1:/bin1", "HOME": "/h1", "GONE": "1", "VOLLEY_SOCKET": "s1"}, "/copy1", "/p1")
	checkEqual(t, "launch", slices.Concat(launch.Env, launch.Ranks[0].Command, launch.Dir), rawStrings{
		"DATA=/copy1/data", "HOME=/h1", "PATH=/copy1/bin:/p1:/bin1", "VOLLEY_SOCKET=s1", "/copy1/train", "-v", "/copy1/sub",
	})
}

func TestAwaitWarning(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ limit, laterLimit, want time.Duration }{
		"plain":              {limit: 10 * time.Minute, laterLimit: 10 * time.Minute, want: 9 * time.Minute},
		"extended":           {limit: 10 * time.Minute, laterLimit: time.Hour, want: 59 * time.Minute},
		"limited later":      {laterLimit: 7 * time.Minute, want: 6 * time.Minute},
		"due from the start": {limit: 40 * time.Second, want: 20 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			limit := &timeLimit{left: func() (time.Duration, bool) {
				now := c.limit
				if time.Since(began) > 5*time.Minute {
					now = c.laterLimit
				}
				return now - time.Since(began), now > 0
			}}
			limit.awaitWarning(time.Minute)
			checkEqual(t, name, time.Since(began), c.want)
		})
	}
}

func TestIsOwnJob(t *testing.T) {
	t.Setenv(socketVariable, os.DevNull)
	t.Setenv("SLURM_JOB_ID", "10162035")
	t.Setenv("SLURM_ARRAY_JOB_ID", "17")
	t.Setenv("SLURM_ARRAY_TASK_ID", "3")
	for id, want := range map[string]bool{"17": true, "17_3": true, "10162035": true, "17_4": false, "18": false, "": false} {
		checkEqual(t, id, IsOwnJob(id), want)
	}
}
