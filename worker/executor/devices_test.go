// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/devices"
	"github.com/volley-batch/volley/worker/gpu"
)

// oneDevice returns the manager of a node with one fake GPU.
func oneDevice(t *testing.T) *devices.Manager {
	t.Helper()
	log := slog.New(slog.DiscardHandler)
	path := filepath.Join(t.TempDir(), "gpus.yaml")
	if err := os.WriteFile(path, []byte("devices: [{count: 1, name: NVIDIA H200, memory: 141GiB}]"), 0o600); err != nil {
		t.Fatal(err)
	}
	source, err := gpu.OpenFake(path, "node", log)
	if err != nil {
		t.Fatal(err)
	}
	devs := devices.New(devices.Config{Source: source, Wake: func() {}, Logger: log})
	t.Cleanup(func() {
		if err := devs.Close(); err != nil {
			t.Error(err)
		}
	})
	return devs
}

// TestUnknownDeviceFails: a task that an earlier worker, which knew no devices,
// has started ends on one that knows some.
func TestUnknownDeviceFails(t *testing.T) {
	t.Parallel()
	devs := oneDevice(t)
	task := &Task{Devices: devices.Assignment{Positions: []int{-1}, ShareMilli: devices.Whole}}
	r := Result{Outcome: volleyv1.Outcome_OUTCOME_FAILED, StartedAt: time.Now(), Duration: time.Second}
	beginDevices(devs, task, 0, 1<<30)
	endDevices(devs, task, 0, &r)
	if r.Outcome != volleyv1.Outcome_OUTCOME_FAILED || r.gpu.Millis != 1000 {
		t.Errorf("result %+v", r)
	}
}

func TestDeviceTaskNames(t *testing.T) {
	t.Parallel()
	devs := oneDevice(t)
	use := devices.Assignment{Positions: []int{0}, ShareMilli: devices.Whole}
	for want, task := range map[string]*Task{
		"17":   {JobID: "17", Devices: use},
		"18:3": {JobID: "18", Devices: use, job: &Job{isArray: true}},
		"19#3": {JobID: "19", Devices: use, job: &Job{}, MultiNode: &MultiNode{}},
	} {
		beginDevices(devs, task, 3, 0)
		if now := devs.Monitor().Current(nil); len(now) != 1 || now[0].Task.Name != want {
			t.Errorf("tasks %+v, want %s", now, want)
		}
		abandonDevices(devs, task, 3)
	}
}
