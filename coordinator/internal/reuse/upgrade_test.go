// SPDX-License-Identifier: Apache-2.0

package reuse

import (
	"fmt"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/job/flow"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// installed is a package with its version, and the time of its install.
type installed struct {
	name, version string
	at            int64
}

// inEnvironment is a job that was submitted at a time, and has listed the packages of its .venv.
func inEnvironment(at int64, packages ...installed) *Job {
	j := ran(uint64(at), at)
	j.Spec.Inputs = []*volleyv1.Input{{Path: ".venv", Archive: true, Identity: fmt.Append(nil, packages)}}
	tracking := &volleyv1.ReadTracking{}
	for _, p := range packages {
		tracking.Packages = append(tracking.Packages, &volleyv1.InstalledPackage{
			Environment: ".venv", Name: p.name, Version: p.version, Digest: fmt.Append(nil, p), ChangedAt: p.at * second,
		})
	}
	j.Spec.Provenance.Tracking = tracking
	return j
}

// unlisted makes it a job of 0.3.0, which has only a digest of its environment.
func unlisted(j *Job) *Job {
	j.Spec.Provenance.Tracking = nil
	return j
}

func TestUpgradeInAnEnvironment(t *testing.T) {
	t.Parallel()
	var (
		oldVolley = installed{"volley_batch", "0.3.0", 1}
		newVolley = installed{"volley_batch", "0.5.0", 250}
		oldNumpy  = installed{"numpy", "1", 1}
		newNumpy  = installed{"numpy", "2", 150}
		pickler   = installed{"cloudpickle", "3.1", 1}
	)
	for _, tt := range []struct {
		name    string
		earlier []*Job // the newest first
		now     *Job
		// want has for each of earlier + if its results count, ? if they do with a warning, and - if they do not.
		want string
	}{
		{"Volley alone", []*Job{inEnvironment(100, oldVolley, oldNumpy)}, inEnvironment(400, newVolley, oldNumpy), "+"},
		{"Volley is new", []*Job{inEnvironment(100, oldNumpy)}, inEnvironment(400, newVolley, oldNumpy), "+"},
		{"another package", []*Job{inEnvironment(100, oldVolley, oldNumpy)}, inEnvironment(400, oldVolley, newNumpy), "-"},
		{"both", []*Job{inEnvironment(100, oldVolley, oldNumpy)}, inEnvironment(400, newVolley, newNumpy), "-"},
		{"a package was removed too", []*Job{inEnvironment(100, oldVolley, oldNumpy)}, inEnvironment(400, newVolley), "-"},
		{"its requirement was written anew", []*Job{inEnvironment(100, oldVolley, pickler)}, inEnvironment(400, newVolley, installed{"cloudpickle", "3.1", 250}), "+"},
		{"its requirement was upgraded", []*Job{inEnvironment(100, oldVolley, pickler)}, inEnvironment(400, newVolley, installed{"cloudpickle", "3.2", 250}), "-"},
		{"its requirement was edited", []*Job{inEnvironment(100, oldVolley, pickler)}, inEnvironment(400, oldVolley, installed{"cloudpickle", "3.1", 250}), "-"},
		{"no list: untouched", []*Job{unlisted(inEnvironment(100, oldVolley, oldNumpy))}, inEnvironment(400, oldVolley, oldNumpy), "+"},
		{"no list: Volley alone", []*Job{unlisted(inEnvironment(100, oldVolley, oldNumpy))}, inEnvironment(400, newVolley, oldNumpy), "?"},
		{"no list: both", []*Job{unlisted(inEnvironment(100, oldVolley, oldNumpy))}, inEnvironment(400, newVolley, newNumpy), "-"},
		{"no list: a removal alone", []*Job{unlisted(inEnvironment(100, oldVolley, oldNumpy))}, inEnvironment(400, oldVolley), "-"},
		{
			"no list: two jobs in one environment",
			[]*Job{unlisted(inEnvironment(200, oldVolley, oldNumpy)), unlisted(inEnvironment(100, oldVolley, oldNumpy))},
			inEnvironment(400, newVolley, oldNumpy), "?+",
		},
		{
			"no list: a removal between two jobs",
			[]*Job{unlisted(inEnvironment(200, oldVolley)), unlisted(inEnvironment(100, oldVolley, oldNumpy))},
			inEnvironment(400, newVolley), "?-",
		},
		{
			"no list: a removal after the first run of the new Volley",
			[]*Job{inEnvironment(300, newVolley, oldNumpy), unlisted(inEnvironment(100, oldVolley, oldNumpy))},
			inEnvironment(400, newVolley), "--",
		},
		{
			"no list: a newer job has listed the same environment",
			[]*Job{inEnvironment(200, oldVolley, oldNumpy), unlisted(inEnvironment(100, oldVolley, oldNumpy))},
			inEnvironment(400, newVolley, oldNumpy), "++",
		},
	} {
		var got strings.Builder
		for _, v := range Compare(tt.now, tt.earlier) {
			switch {
			case !v.Same:
				got.WriteString("-")
			case finding.PackagesNotCompared.IsIn(v.Warnings):
				got.WriteString("?")
			default:
				got.WriteString("+")
			}
		}
		if got.String() != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, &got, tt.want)
		}
		if was := tt.earlier[0].Spec; was.GetProvenance().GetTracking() != nil && HaveSameProgram(tt.now.Spec, was) != (tt.want[0] == '+') {
			t.Errorf("%s: HaveSameProgram disagrees with %s", tt.name, tt.want)
		}
	}
}

// withRelease is a job that has one release of Volley in each way but an installed package, and one file of the user's.
func withRelease(release, usersFile string) *Job {
	j := ran(1, 100)
	digest := []byte(release)
	j.Spec.Inputs = []*volleyv1.Input{
		{Path: "src/volley/_connection.py", External: "/src/volley/_connection.py", Digest: digest},
		{Path: "src/volley/_sending.py", External: "/src/volley/_sending.py", Digest: digest},
		{Path: "src/volley/" + release + ".py", External: "/src/volley/" + release + ".py", Digest: digest},
		{Path: "tools/volley", Size: 60 << 20, Mode: 0o755, Digest: digest},
		{Path: "train.py", Digest: []byte("1")},
	}
	j.Spec.Environment = &volleyv1.Environment{
		Chosen: true,
		Recipe: &volleyv1.EnvironmentRecipe{Files: []*volleyv1.EnvironmentFile{
			{Path: "site/volley/_map.py", Digest: digest},
			{Path: "site/volley_batch-" + release + ".dist-info/RECORD", Digest: digest},
			{Path: "bin/volley-linux-arm64", Digest: digest},
		}},
		Sources: []*volleyv1.EnvironmentFile{{Path: "0/volley/_connection.py", Digest: digest}, {Path: "0/volley/_sending.py", Digest: digest}},
	}
	switch file := (&volleyv1.EnvironmentFile{Path: usersFile, Digest: digest}); usersFile {
	case "train.py":
		j.Spec.Inputs[4].Digest = digest
	case "site/mine.py", "requirements.txt":
		j.Spec.Environment.Recipe.Files = append(j.Spec.Environment.Recipe.Files, file)
	case "0/mine.py":
		j.Spec.Environment.Sources = append(j.Spec.Environment.Sources, file)
	}
	return j
}

func TestUpgradeOfFiles(t *testing.T) {
	t.Parallel()
	for _, usersFile := range []string{"", "train.py", "site/mine.py", "requirements.txt", "0/mine.py"} {
		was := withRelease("0.4.0", usersFile)
		now := withRelease("0.5.0", usersFile)
		want := usersFile == ""
		if v := Compare(now, []*Job{was})[0]; v.Same != want {
			t.Errorf("with a change of %q: %+v", usersFile, v)
		}
		if HaveSameProgram(now.Spec, was.Spec) != want {
			t.Errorf("with a change of %q, the same program: %t", usersFile, !want)
		}
		if edits := flow.FindEdits(now.Spec, was.Spec); (len(edits) > 0) != (usersFile == "train.py") {
			t.Errorf("with a change of %q, the edits are %q", usersFile, edits)
		}
	}
}
