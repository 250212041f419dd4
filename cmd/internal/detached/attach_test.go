// SPDX-License-Identifier: Apache-2.0

package detached

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/job/provenance"
	"github.com/volley-batch/volley/internal/sys/plainfile"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func writeTestFiles(t *testing.T, dir string, names ...string) {
	for _, name := range names {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(name), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
}

func TestChooseState(t *testing.T) {
	t.Parallel()
	state := func(name string, o origin) storedState {
		return storedState{Place: place{Dir: "/s/" + name + "-0123abcd", Token: name}, Origin: o}
	}
	here := origin{Folder: "/home/ann/mine", Repository: []string{"r"}, JobFiles: []string{"f"}}
	clone := state("clone", here)
	twin := state("twin", here)
	foreign := state("mine", origin{Repository: []string{"other"}})
	copied := state("copied", origin{JobFiles: []string{"f"}})
	namesake := state("mine", origin{})
	unknown := state("unknown", origin{})
	for name, c := range map[string]struct {
		states     []storedState
		name, want string // want is the token, or a part of the error
		old        pointer
	}{
		"none":                   {want: "has no jobs"},
		"a clone":                {states: []storedState{namesake, clone, foreign}, want: "clone"},
		"a copy without git":     {states: []storedState{unknown, copied}, want: "copied"},
		"the same name":          {states: []storedState{unknown, namesake}, want: "mine"},
		"the only one":           {states: []storedState{unknown, foreign}, want: "unknown"},
		"another repository":     {states: []storedState{foreign}, want: "only jobs of other"},
		"two clones":             {states: []storedState{clone, twin}, want: "volley attach gpu1 twin-0123abcd"},
		"one of two by name":     {states: []storedState{clone, twin}, name: "twin-0123abcd", want: "twin"},
		"a wrong name":           {states: []storedState{clone}, name: "x", want: "has no state"},
		"the attached one":       {states: []storedState{clone, twin}, old: pointer{Place: twin.Place, IsAttached: true}, want: "twin"},
		"its own beside another": {states: []storedState{namesake, twin}, old: pointer{Place: twin.Place}, want: "several folders"},
	} {
		got, err := chooseState(c.states, "gpu1", c.name, here, c.old)
		isWantedError := err != nil && strings.Contains(c.want, " ") && strings.Contains(err.Error(), c.want)
		if got.Place.Token != c.want && !isWantedError {
			t.Errorf("%s: got %q, %v; want %q", name, got.Place.Token, err, c.want)
		}
	}
}

func TestStatesOfEarlierReleasesAreListed(t *testing.T) {
	root := t.TempDir()
	t.Setenv("XDG_STATE_HOME", root)
	writeTestFiles(t, root+"/volley", "a-0123abcd-2/token", "a-0123abcd-2/pools/on.remote-slurm-012345", "recalled-0123abcd/lock")
	if states := readStoredStates(); len(states) != 1 || !states[0].Place.IsLoginNode || !states[0].isFromFolderNamed("a") {
		t.Errorf("got %+v", states)
	}
}

func TestAttachKeepsTheJobsOfTheFolder(t *testing.T) {
	t.Parallel()
	f := Folder{Dir: t.TempDir()}
	writeTestFiles(t, f.Dir, journalFormatFile, "worker/output/1")
	aside, err := replacePointer(t.Context(), f, pointer{}, pointer{Place: place{Host: "gpu1", Token: "one"}, Lineage: "l"})
	if err != nil || !plainfile.IsTaken(aside+"/worker/output/1") || plainfile.IsTaken(f.Dir+"/worker") {
		t.Fatalf("the jobs are not in %q: %v", aside, err)
	}
	var old pointer
	readErr := readJSON(f.pointerPath(), &old)
	again, err := replacePointer(t.Context(), f, old, pointer{Place: place{Host: "gpu1", Token: "two"}, Lineage: "l"})
	if err := errors.Join(readErr, err, f.Abandon(t.Context())); err != nil || again != "" {
		t.Fatalf("after a second move of the same state: %q, %v", again, err)
	}
	if format, _ := os.ReadFile(filepath.Join(f.Dir, journalFormatFile)); string(format) != journalFormatFile || f.Host() != "" || plainfile.IsTaken(aside) {
		t.Errorf("the folder's own jobs are not back: its journal has the format %q", format)
	}
}

func TestAdoptedPoolHasOnlyOwnOptions(t *testing.T) {
	t.Parallel()
	ssh := &volleyv1.SshProvider{Hosts: []string{"gpu1"}, Options: []string{"-i", "key-of-the-other-laptop"}}
	stored := &volleyv1.Pool{Name: "on.remote-ssh-012345", Provider: &volleyv1.Provider{Binary: "theirs", Kind: &volleyv1.Provider_Ssh{Ssh: ssh}}}
	if pool, ok := adoptPool(stored, Pool{}); !ok || pool.Options != nil || pool.Binary != "" {
		t.Errorf("got %+v, %v", pool, ok)
	}
}

func TestRelocation(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	writeTestFiles(t, root, "a/first/jobs/job.yaml", "b/second/jobs/job.yaml")
	spec := &volleyv1.JobSpec{SubmitDir: root + "/a/first/jobs"}
	(&provenance.Projects{StateDir: root + "/a/first/.volley"}).Describe(t.Context(), spec)
	for _, c := range []struct{ folder, to, destination, want string }{
		{"/a/first", "m", root + "/a/first/jobs/m", root + "/a/first/jobs/m"},
		{"/b/second", "m", root + "/a/first/jobs/m", root + "/b/second/jobs/m"},
		{"/b/second", "../../m", root + "/a/m", root + "/b/m"},
		{"/b/second", "/data/m", "/data/m", "/data/m"},
		{"/b/second", "s3://bucket/m", "s3://bucket/m", "s3://bucket/m"},
	} {
		spec.Outputs = &volleyv1.Outputs{To: c.to}
		if got := FindRelocation(root+c.folder+"/.volley", spec).MoveOutput(c.destination); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
	if err := os.Rename(root+"/a/first", root+"/a/renamed"); err != nil {
		t.Fatal(err)
	}
	if got := FindRelocation(root+"/a/renamed/.volley", spec).MoveOutput(root + "/a/first/jobs/m"); got != root+"/a/renamed/jobs/m" {
		t.Errorf("in the renamed folder: got %s", got)
	}
}

func TestPoolOfAnotherLaptopHasOnlyKnownHosts(t *testing.T) {
	t.Parallel()
	f := Folder{Dir: t.TempDir()}
	if err := f.RecordPool(Pool{Name: "own", Hosts: []string{"gpu1", "gpu2"}}); err != nil {
		t.Fatal(err)
	}
	ssh := &volleyv1.SshProvider{Hosts: []string{"gpu1", "gpu3"}}
	pool := f.DerivePool(&volleyv1.Pool{Name: "on.remote-ssh-012345", Provider: &volleyv1.Provider{Kind: &volleyv1.Provider_Ssh{Ssh: ssh}}})
	if pool == nil || strings.Join(pool.Hosts, ",") != "gpu1" {
		t.Errorf("got %+v", pool)
	}
}

func TestMoveWarnsOfTheStateOfAClone(t *testing.T) {
	t.Parallel()
	here := origin{Repository: []string{"r"}}
	for name, c := range map[string]struct {
		state              storedState
		isFirstMove, warns bool
	}{
		"a clone that runs":      {storedState{Origin: here, IsServed: true}, false, true},
		"an idle clone at first": {storedState{Origin: here}, true, true},
		"an idle clone later":    {storedState{Origin: here}, false, false},
		"another project":        {storedState{IsServed: true}, true, false},
	} {
		warnings := describeTwinStates([]storedState{c.state}, "gpu1", here, c.isFirstMove)
		if c.warns {
			findingtest.WantKind(t, finding.ProjectAlreadyOnHost, warnings...)
		}
		if text := strings.Join(finding.Sentences(warnings), ""); strings.Contains(text, "volley attach gpu1") != c.warns {
			t.Errorf("%s: got %q", name, text)
		}
	}
}
