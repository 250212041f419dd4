// SPDX-License-Identifier: Apache-2.0

package top

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	tea "charm.land/bubbletea/v2"
	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

var update = flag.Bool("update", false, "rewrite golden frames")

var begin = time.Date(2026, 3, 1, 14, 0, 0, 0, time.UTC)

const gib = 1 << 30

// lab is a small cluster of everything: devices that work, idle, fail; nodes
// without devices, one that is away.
func lab() *Snapshot {
	at := func(ago time.Duration) int64 { return begin.Add(-ago).UnixMilli() }
	res := func(cpu, mem int64) *volleyv1.Resources {
		return &volleyv1.Resources{CpuMilli: cpu, MemoryBytes: mem * gib}
	}
	s := &Snapshot{
		Nodes: []*volleyv1.Node{
			{
				Id: "n10", Name: "gpu-10", State: volleyv1.NodeState_NODE_STATE_READY, Capacity: res(64000, 512), Used: res(4000, 32), Running: 1, Pool: "h200", Zone: "b",
				Spot: true, PricePerHour: 2.4, SpotPool: &volleyv1.SpotPool{ObservedMs: 30 * 3600_000, Taken: 12, TakenPerHour: new(0.4)}, EndsAt: at(-2 * time.Hour),
			},
			{Id: "n9", Name: "gpu-9", State: volleyv1.NodeState_NODE_STATE_READY, Capacity: res(64000, 512), Used: res(24000, 256), Running: 3, Pool: "h200", Zone: "a"},
			{Id: "c1", Name: "cpu-1", State: volleyv1.NodeState_NODE_STATE_DRAINING, Capacity: res(16000, 64), Used: res(12000, 60), Running: 12, DrainReason: "new disk"},
			{Id: "c2", Name: "cpu-2", State: volleyv1.NodeState_NODE_STATE_LOST, Capacity: res(16000, 64)},
		},
		Running: 15,
	}
	device := func(node, id string, pos uint32, state volleyv1.DeviceState, used uint32, sample *volleyv1.DeviceSample, tasks ...*volleyv1.DeviceTask) *volleyv1.DeviceInfo {
		return &volleyv1.DeviceInfo{
			Uuid: fmt.Sprintf("GPU-%s-%d", id, pos), Name: "NVIDIA H200", Node: node, NodeId: id, Position: pos, MemoryBytes: 141 * gib,
			State: state, UsedMilli: used, Sample: sample, Tasks: tasks,
		}
	}
	sample := func(util uint32, mem int64, watts, temp uint32, sm *uint32) *volleyv1.DeviceSample {
		return &volleyv1.DeviceSample{At: at(0), UtilizationMilli: util, MemoryUsedBytes: mem * gib, PowerMw: watts * 1000, TemperatureC: temp, SmActiveMilli: sm}
	}
	ready := volleyv1.DeviceState_DEVICE_STATE_READY
	failed := device("gpu-10", "n10", 1, volleyv1.DeviceState_DEVICE_STATE_FAILED, 0, nil)
	failed.Reason, failed.Xid, failed.Since = "XID 79: GPU has fallen off the bus", 79, at(3*time.Minute)
	mig := device("gpu-10", "n10", 2, ready, 0, sample(0, 0, 90, 31, nil))
	mig.MigProfile, mig.MemoryBytes = "1g.18gb", 18*gib
	s.Devices = []*volleyv1.DeviceInfo{
		device("gpu-9", "n9", 0, ready, 1000, sample(985, 120, 640, 71, proto.Uint32(830)), &volleyv1.DeviceTask{Task: "17:3", JobName: "train", ShareMilli: 1000}),
		device("gpu-9", "n9", 1, ready, 500, sample(410, 30, 320, 55, proto.Uint32(120)),
			&volleyv1.DeviceTask{Task: "18:9", JobName: "tune", ShareMilli: 250}, &volleyv1.DeviceTask{Task: "18:10", JobName: "tune", ShareMilli: 250}),
		device("gpu-10", "n10", 0, ready, 1000, sample(0, 90, 95, 33, proto.Uint32(0)), &volleyv1.DeviceTask{Task: "20", JobName: "notebook", ShareMilli: 1000, IdleMs: 12 * 60_000}),
		failed, mig,
	}
	task := func(id, job, node, nodeID string, ago time.Duration, cpu int64, share uint32, idle time.Duration, devices ...string) *volleyv1.RunningTask {
		return &volleyv1.RunningTask{
			Task: id, JobName: job, Queue: "default", Node: node, NodeId: nodeID, Attempt: 1, StartedAt: at(ago), Resources: res(cpu, 8),
			Devices: devices, ShareMilli: share, IdleMs: idle.Milliseconds(),
		}
	}
	own := task("18:9", "tune", "gpu-9", "n9", 90*time.Second, 2000, 250, 0, "GPU-n9-1")
	own.GpuUtilizationMilli, own.GpuMemoryUsedBytes = proto.Uint32(120), proto.Int64(11*gib)
	own.CpuUsedMilli, own.MemoryUsedBytes = proto.Uint32(1960), proto.Int64(3*gib)
	prepare := task("21:5", "prepare\x1b[31m", "cpu-1", "c1", 5*time.Second, 1000, 0, 0)
	prepare.CpuUsedMilli, prepare.MemoryUsedBytes = proto.Uint32(0), proto.Int64(100<<20)
	s.Tasks = []*volleyv1.RunningTask{
		task("17:3", "train", "gpu-9", "n9", 2*time.Hour, 8000, 1000, 0, "GPU-n9-0"),
		own,
		task("18:10", "tune", "gpu-9", "n9", 80*time.Second, 2000, 250, 0, "GPU-n9-1"),
		task("20", "notebook", "gpu-10", "n10", 26*time.Hour, 4000, 1000, 12*time.Minute, "GPU-n10-0"),
		prepare,
	}
	return s
}

// large is a cluster of nodes with eight devices each, all busy.
func large(nodes int) *Snapshot {
	s := &Snapshot{}
	for n := range nodes {
		id := fmt.Sprintf("id-%d", n)
		s.Nodes = append(s.Nodes, &volleyv1.Node{
			Id: id, Name: fmt.Sprintf("gpu-%d", n), State: volleyv1.NodeState_NODE_STATE_READY, Running: 8,
			Capacity: &volleyv1.Resources{CpuMilli: 64000, MemoryBytes: 512 * gib}, Used: &volleyv1.Resources{CpuMilli: 8000, MemoryBytes: 64 * gib},
		})
		for d := range 8 {
			uuid := fmt.Sprintf("GPU-%d-%d", n, d)
			s.Devices = append(s.Devices, &volleyv1.DeviceInfo{
				Uuid: uuid, Name: "NVIDIA H200", Node: s.Nodes[n].Name, NodeId: id, Position: uint32(d), MemoryBytes: 141 * gib,
				State: volleyv1.DeviceState_DEVICE_STATE_READY, UsedMilli: 1000,
				Sample: &volleyv1.DeviceSample{UtilizationMilli: uint32((n*7 + d*113) % 1000), MemoryUsedBytes: 50 * gib, PowerMw: 500_000, TemperatureC: 60},
				Tasks:  []*volleyv1.DeviceTask{{Task: fmt.Sprintf("1:%d", n*8+d), JobName: "train", ShareMilli: 1000}},
			})
			s.Tasks = append(s.Tasks, &volleyv1.RunningTask{
				Task: fmt.Sprintf("1:%d", n*8+d), JobName: "train", Node: s.Nodes[n].Name, NodeId: id, Devices: []string{uuid}, ShareMilli: 1000,
				StartedAt: begin.UnixMilli(), Resources: &volleyv1.Resources{CpuMilli: 1000},
			})
		}
	}
	return s
}

// user drives a model.
type user struct {
	testing.TB
	m *model
}

// start shows a snapshot on a terminal of a size.
func start(t testing.TB, s *Snapshot, width, height int, o Options) *user {
	t.Helper()
	o.Source = func(context.Context, Query) (*Snapshot, error) { return s, nil }
	if o.Target == "" {
		o.Target = "lab.example:7480"
	}
	u := &user{t, newModel(t.Context(), o, begin)}
	u.send(tea.WindowSizeMsg{Width: width, Height: height})
	u.m.querying = true // as by Init
	u.send(queryResult{snapshot: s, at: begin})
	return u
}

func (u *user) send(msg tea.Msg) tea.Cmd {
	u.Helper()
	_, cmd := u.m.Update(msg)
	u.check()
	return cmd
}

var escapes = regexp.MustCompile("\x1b\\[[0-9;]*m")

// check holds every frame to the size of the terminal.
func (u *user) check() {
	u.Helper()
	lines := strings.Split(u.m.View().Content, "\n")
	if len(lines) > max(1, u.m.height) {
		u.Fatalf("%d lines on a terminal of %d", len(lines), u.m.height)
	}
	for n, l := range lines {
		plain := escapes.ReplaceAllString(l, "")
		if w := render.Width(plain); w > u.m.width {
			u.Fatalf("line %d has %d cells of %d: %q", n, w, u.m.width, plain)
		}
		if strings.ContainsRune(plain, 0x1b) {
			u.Fatalf("line %d has an escape: %q", n, plain)
		}
	}
}

var named = map[string]tea.KeyPressMsg{
	"enter": {Code: tea.KeyEnter}, "esc": {Code: tea.KeyEscape}, "tab": {Code: tea.KeyTab}, "space": {Code: tea.KeySpace, Text: " "},
	"up": {Code: tea.KeyUp}, "down": {Code: tea.KeyDown}, "pgup": {Code: tea.KeyPgUp}, "pgdown": {Code: tea.KeyPgDown},
	"home": {Code: tea.KeyHome}, "end": {Code: tea.KeyEnd}, "backspace": {Code: tea.KeyBackspace}, "ctrl+c": {Code: 'c', Mod: tea.ModCtrl},
	"ctrl+u": {Code: 'u', Mod: tea.ModCtrl},
}

// press types keys: words of named, or the letters of anything else.
func (u *user) press(keys ...string) (last tea.Cmd) {
	u.Helper()
	for _, k := range keys {
		if msg, ok := named[k]; ok {
			last = u.send(msg)
			continue
		}
		for _, r := range k {
			last = u.send(tea.KeyPressMsg{Code: r, Text: string(r)})
		}
	}
	return last
}

// frame is what is seen, without blanks at the ends of lines.
func (u *user) frame() string {
	lines := strings.Split(u.m.View().Content, "\n")
	for i, l := range lines {
		lines[i] = strings.TrimRight(l, " ")
	}
	return strings.Join(lines, "\n") + "\n"
}

func (u *user) golden(name string) {
	u.Helper()
	golden(u, name, u.frame())
}

func golden(t testing.TB, name, got string) {
	t.Helper()
	path := filepath.Join("testdata", name+".txt")
	got = strings.ReplaceAll(got, "\x1b", "␛")
	if *update {
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), got); diff != "" {
		t.Errorf("%s (-want +got, rewrite with -update):\n%s", name, diff)
	}
}
