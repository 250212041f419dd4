// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/gpu"
)

// TestSamplesAreSent: figures of devices come with a session about once a second,
// all of them after each Hello.
func TestSamplesAreSent(t *testing.T) {
	t.Parallel()
	k := newCards(2)
	util := uint64(0)
	k.look = func(s *gpu.Sample) {
		util++
		s.Readings[0].Set(gpu.Utilization, util)
		s.Readings[1].Set(gpu.Utilization, 500)
	}
	c := newCoordinator(t)
	c.start(Config{Executor: newGate(t), Capacity: cpus(1), Devices: k.open})
	s := c.welcomed()
	samples := func() *volleyv1.DeviceSamples {
		t.Helper()
		return s.await("samples", func(m *volleyv1.ConnectRequest) bool { return m.GetSamples() != nil }).GetSamples()
	}
	if m := samples(); len(m.GetPositions()) != 0 || len(m.GetUtilizationMilli()) != 2 || m.GetUtilizationMilli()[1] != 500 {
		t.Errorf("first %v", m)
	}
	if m := samples(); len(m.GetPositions()) != 1 || m.GetPositions()[0] != 0 || len(m.GetUtilizationMilli()) != 1 {
		t.Errorf("second %v", m)
	}
	s.end <- nil
	s = c.welcomed()
	if m := samples(); len(m.GetPositions()) != 0 || len(m.GetUtilizationMilli()) != 2 {
		t.Errorf("first of the next session %v", m)
	}
}

// scripted opens devices of a script.
func scripted(t testing.TB, text string) OpenDevices {
	t.Helper()
	path := filepath.Join(t.TempDir(), "gpus.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return func(node string, log *slog.Logger) (gpu.Source, error) { return gpu.OpenFake(path, node, log) }
}

// TestDeviceUsage: what a task makes of its devices goes with its report.
func TestDeviceUsage(t *testing.T) {
	t.Parallel()
	c := newCoordinator(t)
	x := &site{t: t, c: c, dir: t.TempDir(), led: newLedger(t)}
	x.r = c.start(Config{DataDir: x.dir, Capacity: cpus(8), Devices: scripted(t, `
devices: [{count: 2, name: NVIDIA H200, memory: 141GiB, idleWatts: 75, maxWatts: 700}]
tasks: [{utilization: 0.5, sm: 0.25, dram: 0.125, tensor: 0, memory: 10GiB}]
`)})
	x.s = c.welcomed()
	uuid := x.s.hello.GetDevices()[1].GetUuid()
	spec := gpuSpec(1)
	dir := t.TempDir()
	spec.Command, spec.Run = nil, "touch "+dir+"/up; while [ ! -e "+dir+"/go ]; do sleep 0.05; done"
	x.s.send(&volleyv1.ConnectResponse{Jobs: []*volleyv1.WorkerJob{jobOf(1, 1, spec)}, Grants: []*volleyv1.Grant{deviceGrant(1, 0, 0, []string{uuid}, 0, 1)}})
	awaitFile(t, filepath.Join(dir, "up"))
	poll(t, "two samples of the task", func() bool {
		for _, now := range x.r.agent.devs.Monitor().Current(nil) {
			if now.EnergyMilliJoules > 0 && now.Memory > 0 {
				return true
			}
		}
		return false
	})
	touchFile(t, filepath.Join(dir, "go"))
	x.s.collect(x.led, true, "result", func() bool { return x.led.finished(1) == 1 })
	row := x.led.results[1][0]
	if u := row.gpu; u.PeakMiB != 10<<10 || u.UtilizationMilli != 500 || u.SMMilli != 250 || u.Millis != row.duration/1000 || u.Millijoules == 0 || u.DRAMMilli != 126 || u.TensorMilli != 1 || u.Flags != 0 {
		t.Errorf("usage %+v in %d us", u, row.duration)
	}
}

func TestMetrics(t *testing.T) {
	t.Parallel()
	c := newCoordinator(t)
	r := c.start(Config{
		Executor: newGate(t), Capacity: cpus(1), Name: "n1", Pool: "p1", HTTP: "127.0.0.1:0",
		Devices: scripted(t, "devices: [{count: 2, name: NVIDIA H200, memory: 141GiB}]\n"),
	})
	c.welcomed()
	var addr string
	poll(t, "an address", func() bool {
		r.agent.mu.Lock()
		defer r.agent.mu.Unlock()
		addr = r.agent.metrics.addr
		return addr != ""
	})
	get := func(method, path string) (string, int) {
		t.Helper()
		req, err := http.NewRequestWithContext(t.Context(), method, "http://"+addr+path, http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
		res, err := client.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		b, err := io.ReadAll(res.Body)
		if err != nil {
			t.Fatal(err)
		}
		return string(b), res.StatusCode
	}
	var text string
	poll(t, "a sample, and a session of which the worker knows", func() bool {
		text, _ = get("GET", "/metrics")
		return strings.Contains(text, "volley_worker_connected 1") &&
			(strings.Contains(text, "DCGM_FI_DEV_GPU_TEMP") || strings.Contains(text, "DCGM_FI_DEV_GPU_UTIL"))
	})
	for _, want := range []string{`volley_worker_running_tasks 0`, `node="n1"`, `pool="p1"`} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is missing in\n%s", want, text)
		}
	}
	for _, tt := range []struct {
		method, path string
		code         int
	}{{"GET", "/", 404}, {"GET", "/metrics/x", 404}, {"GET", "/debug/pprof/", 404}, {"POST", "/metrics", 405}} {
		if _, code := get(tt.method, tt.path); code != tt.code {
			t.Errorf("%s %s: %d, want %d", tt.method, tt.path, code, tt.code)
		}
	}
}

// TestMetricsAddressTaken: a node works without.
func TestMetricsAddressTaken(t *testing.T) {
	t.Parallel()
	c, g := newCoordinator(t), newGate(t)
	c.start(Config{Executor: g, Capacity: cpus(1), HTTP: "192.0.2.1:7481"}) // an address that no machine has
	s := c.welcomed()
	s.send(&volleyv1.ConnectResponse{Jobs: []*volleyv1.WorkerJob{jobOf(1, 1, nil)}, Grants: []*volleyv1.Grant{grantOf(1, 1, 0, 1)}})
	g.next().succeed()
	l := newLedger(t)
	s.collect(l, true, "result", func() bool { return l.finished(1) == 1 })
}
