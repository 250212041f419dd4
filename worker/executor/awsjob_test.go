// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"runtime"
	"slices"
	"syscall"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/runner"
)

func awsJobIn(v *volleyv1.ImageVariant) *volleyv1.JobSpec {
	v.Platform = runtime.GOOS + "/" + runtime.GOARCH
	return &volleyv1.JobSpec{Aws: &volleyv1.AwsJob{}, Container: &volleyv1.Container{Image: &volleyv1.Image{Variants: []*volleyv1.ImageVariant{v}}}}
}

func TestStopSignalOf(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]syscall.Signal{"": 15, "SIGINT": 2, "quit": 3, "9": 9, "SIGRTMIN+3": 37, "RTMAX": 64, "0": 15, "-1": 15, "99": 15, "SOON": 15} {
		if got := stopSignalOf(awsJobIn(&volleyv1.ImageVariant{StopSignal: name})); got != want {
			t.Errorf("%q is %d, want %d", name, got, want)
		}
	}
	if got := stopSignalOf(&volleyv1.JobSpec{}); got != 0 {
		t.Errorf("a job file has %d", got)
	}
}

func TestVolumesOfReadOnlyImage(t *testing.T) {
	t.Parallel()
	spec := awsJobIn(&volleyv1.ImageVariant{Volumes: []string{"/data/db", "cache/"}})
	spec.Container.ReadOnly, spec.Container.Mounts = true, []*volleyv1.Mount{{Source: "/disk", Target: "/data"}}
	var c runner.Container
	useDockerVolumes(&c, spec, &Config{DataDir: "/data/worker", RemoteShell: "volley"})
	if want := []runner.Mount{{Target: "/cache"}, {Source: "/data/worker/bin", Target: "/.volley", ReadOnly: true}}; !slices.Equal(c.Mounts, want) {
		t.Errorf("got %v, want %v", c.Mounts, want)
	}
}
