// SPDX-License-Identifier: Apache-2.0

package tablespec

import (
	"bytes"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"

	"github.com/volley-batch/volley/internal/job/ownfiles"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// jobAt returns a job in a home with an environment that has a version of NumPy; none, if that is empty.
func jobAt(home, numpy string) *volleyv1.JobSpec {
	environment := home + "/venv"
	spec := &volleyv1.JobSpec{
		SubmitDir: home + "/project", Workdir: home + "/project/work", Command: []string{environment + "/bin/python", "label.py", "--token=canary"},
		Env: []*volleyv1.EnvVar{{Name: "TOKEN", Value: "canary"}}, BaseEnv: []string{"KEY=canary"}, Description: "canary",
		Inputs:     []*volleyv1.Input{{Path: "label.py", Digest: []byte("code")}},
		Space:      &volleyv1.Space{Kind: &volleyv1.Space_Map{Map: &volleyv1.Map{Serve: true}}},
		Provenance: &volleyv1.Provenance{Tracking: &volleyv1.ReadTracking{}},
	}
	if numpy != "" {
		spec.Inputs = append(spec.Inputs, &volleyv1.Input{Path: environment[1:], External: environment, Directory: true, Identity: []byte(home)})
		spec.Provenance.Tracking.Packages = []*volleyv1.InstalledPackage{{Environment: environment, Name: "numpy", Version: numpy, Digest: []byte(home)}}
	}
	return spec
}

func TestDescriptionHasNoSecret(t *testing.T) {
	t.Parallel()
	if text := prototext.Format(Describe(jobAt("/ann", "2.0"))); strings.Contains(text, "canary") {
		t.Error(text)
	}
}

func TestSameJobOnAnotherMachine(t *testing.T) {
	t.Parallel()
	now := jobAt("/app", "2.0")
	described := Describe(jobAt("/ann", "2.0"))
	spec, comparesPackages := Localize(described, now)
	if !comparesPackages || sharding.JobIdentity(spec) != sharding.JobIdentity(now) || !HasProgramOf(described, now) {
		t.Errorf("%v", spec)
	}
	if NameVersion(described) != NameVersion(Describe(now)) {
		t.Error("the versions have different names")
	}
}

func TestWhatStillDiffers(t *testing.T) {
	t.Parallel()
	described := Describe(jobAt("/ann", "2.0"))
	for name, change := range map[string]func(*volleyv1.JobSpec){
		"command":  func(s *volleyv1.JobSpec) { s.Command[2] = "--token=other" },
		"variable": func(s *volleyv1.JobSpec) { s.Env[0].Value = "other" },
		"file":     func(s *volleyv1.JobSpec) { s.Inputs[0].Digest = []byte("edited") },
	} {
		now := jobAt("/app", "2.0")
		change(now)
		if spec, _ := Localize(described, now); sharding.JobIdentity(spec) == sharding.JobIdentity(now) || HasProgramOf(described, now) {
			t.Errorf("another %s goes unnoticed", name)
		}
	}

	now := jobAt("/app", "2.1")
	spec, _ := Localize(described, now)
	numpy := ownfiles.ListPackages(spec)["/app/venv"]["numpy"]
	if numpy.GetVersion() != "2.0" || bytes.Equal(numpy.GetDigest(), []byte("/app")) || sharding.JobIdentity(spec) == sharding.JobIdentity(now) {
		t.Errorf("another version of a package goes unnoticed: %v", spec)
	}
	if _, comparesPackages := Localize(described, jobAt("/app", "")); comparesPackages {
		t.Error("the packages of a machine's own Python count as compared")
	}
}
