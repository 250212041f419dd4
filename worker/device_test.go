// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/devices"
	"github.com/volley-batch/volley/worker/gpu"
)

// cards is a source of which the test says what happens.
type cards struct {
	list    []gpu.Device
	signals chan gpu.Signal

	mu   sync.Mutex
	look func(*gpu.Sample)
}

func newCards(n int) *cards {
	c := &cards{signals: make(chan gpu.Signal)}
	for i := range n {
		c.list = append(c.list, gpu.Device{
			UUID: fmt.Sprintf("GPU-%d", i), Name: "NVIDIA H200", Memory: 141 << 30, PCI: fmt.Sprintf("00000000:%02X:00.0", i), NUMA: i / 2,
			Distance: make([]uint32, n), Multiprocessors: 132, Index: i, GPUInstance: -1, ComputeInstance: -1,
		})
	}
	return c
}

func (c *cards) open(string, *slog.Logger) (gpu.Source, error) { return c, nil }

func (c *cards) Name() string          { return "test" }
func (c *cards) Devices() []gpu.Device { return append([]gpu.Device(nil), c.list...) }
func (c *cards) Close() error          { return nil }

func (c *cards) Read(s *gpu.Sample) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	s.Reset(len(c.list))
	if s.At = time.Now(); c.look != nil {
		c.look(s)
	}
	return nil
}

func (c *cards) Watch(ctx context.Context, emit func(gpu.Signal)) error {
	for {
		select {
		case s := <-c.signals:
			emit(s)
		case <-ctx.Done():
			return nil
		}
	}
}

// xid has a device say something.
func (c *cards) xid(t *testing.T, device int, code uint32) {
	t.Helper()
	select {
	case c.signals <- gpu.Signal{Device: device, XID: code, At: time.Now()}:
	case <-time.After(patience):
		t.Fatal("nobody listens to the devices")
	}
}

// deviceGrant is a grant with devices: of one index, or those given.
func deviceGrant(lease uint64, share uint32, memory int64, uuids []string, runs ...uint64) *volleyv1.Grant {
	g := grantOf(lease, 1, runs...)
	g.Devices, g.ShareMilli, g.DeviceMemoryBytes = uuids, share, memory
	return g
}

func gpuSpec(n int64) *volleyv1.JobSpec {
	return &volleyv1.JobSpec{Command: []string{"true"}, Resources: &volleyv1.Resources{CpuMilli: 100, Gpu: n}}
}

func TestHelloHasDevices(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name   string
		cards  *cards
		offer  int64
		gpus   int64
		listed int
	}{
		{"all", newCards(4), 0, 4, 4},
		{"the first two", newCards(4), 2, 2, 2},
		{"of which nothing is known", nil, 3, 3, 3},
		{"none", newCards(0), 0, 0, 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			c := newCoordinator(t)
			cfg := Config{Executor: newGate(t), Capacity: &volleyv1.Resources{CpuMilli: 1000, Gpu: tt.offer}, Pool: "a", Zone: "b"}
			if tt.cards != nil {
				cfg.Devices = tt.cards.open
			}
			c.start(cfg)
			h := c.welcomed().hello
			if h.GetCapacity().GetGpu() != tt.gpus || len(h.GetDevices()) != tt.listed || h.GetPool() != "a" || h.GetZone() != "b" {
				t.Fatalf("hello has %v", h)
			}
			for i, d := range h.GetDevices() {
				want := &volleyv1.Device{
					Uuid: fmt.Sprintf("GPU-%d", i), Name: "NVIDIA H200", MemoryBytes: 141 << 30, PciBusId: fmt.Sprintf("00000000:%02X:00.0", i),
					NumaNode: int32(i / 2), Distance: make([]uint32, tt.listed), Multiprocessors: 132, Number: new(uint32(i)),
				}
				if tt.cards == nil {
					want = &volleyv1.Device{Uuid: d.GetUuid(), NumaNode: -1}
				}
				if diff := cmp.Diff(want, d, protocmp.Transform()); diff != "" {
					t.Errorf("device %d (-want +got):\n%s", i, diff)
				}
			}
		})
	}
}

// stubborn is a gate whose tasks end when the test says, or with it, whatever they
// are told.
type stubborn struct {
	tasks chan *gated
	over  chan struct{}
}

func (g stubborn) Execute(t *Task, r *Result) {
	x := &gated{t.Lease, t.Index, t.Count, t.Attempt, t.Stopped(), make(chan Result, 1)}
	t.MarkStarted()
	g.tasks <- x
	select {
	case *r = <-x.result:
	case <-g.over:
	}
}

// TestDeviceRoom: tasks share devices as far as share and memory go, and none
// starts where one that was taken away still runs.
func TestDeviceRoom(t *testing.T) {
	t.Parallel()
	c, g := newCoordinator(t), stubborn{make(chan *gated, 64), make(chan struct{})}
	next := func() *gated {
		t.Helper()
		return (&gate{t, g.tasks}).next()
	}
	none := func(why string) {
		t.Helper()
		select {
		case x := <-g.tasks:
			t.Errorf("%s: lease %d starts", why, x.lease)
			x.succeed()
		default:
		}
	}
	r := c.start(Config{Executor: g, Capacity: cpus(64), Devices: newCards(2).open})
	t.Cleanup(func() { close(g.over) })
	s := c.welcomed()
	one, both := []string{"GPU-0"}, []string{"GPU-1", "GPU-0"}
	s.send(&volleyv1.ConnectResponse{
		Jobs: []*volleyv1.WorkerJob{jobOf(1, 100, gpuSpec(1))},
		Grants: []*volleyv1.Grant{
			deviceGrant(1, 250, 40<<30, one, 1, 1), deviceGrant(2, 250, 40<<30, one, 2, 1),
			deviceGrant(3, 250, 80<<30, one, 3, 1), // no memory left
			deviceGrant(4, 750, 10<<30, one, 4, 1), // no share left
			deviceGrant(5, 0, 0, both, 5, 1),
			deviceGrant(6, 0, 0, []string{"GPU-1"}, 6, 1),
		},
	})
	begun := map[uint64]*gated{}
	for range 3 {
		x := next()
		begun[x.lease] = x
	}
	first, second, sixth := begun[1], begun[2], begun[6]
	if first == nil || second == nil || sixth == nil {
		t.Fatalf("of six leases %v start", begun)
	}
	l := newLedger(t)
	s.collect(l, true, "starts", func() bool { return size(l.started, 1)+size(l.started, 2)+size(l.started, 6) == 3 })
	none("no room")
	first.succeed()
	third := next()
	if third.lease != 3 {
		t.Fatalf("lease %d starts", third.lease)
	}
	// Taken away, and does not die: nothing gets its place.
	s.send(&volleyv1.ConnectResponse{Revokes: []*volleyv1.Revoke{{LeaseId: 3, Drop: true}, {LeaseId: 2, Drop: true}}})
	<-third.stopped
	<-second.stopped
	s.send(&volleyv1.ConnectResponse{Grants: []*volleyv1.Grant{deviceGrant(7, 600, 0, one, 7, 1), deviceGrant(8, 1, 0, []string{"GPU-9"}, 8, 1)}})
	// What is granted on a device that is not here comes back.
	s.collect(l, true, "lease 8 back", func() bool { return size(l.returned, 8) == 1 })
	none("devices are taken")
	second.succeed()
	if x := next(); x.lease != 4 {
		t.Fatalf("lease %d starts", x.lease)
	} else {
		third.succeed()
		none("a quarter is free")
		x.succeed()
	}
	x := next()
	if x.lease != 7 {
		t.Fatalf("lease %d starts", x.lease)
	}
	x.succeed()
	s.collect(l, true, "ends", func() bool { return l.finished(7) == 1 })
	none("a device of two is taken")
	sixth.succeed()
	if x := next(); x.lease != 5 {
		t.Fatalf("lease %d starts", x.lease)
	} else {
		x.succeed()
	}
	s.collect(l, true, "ends", func() bool { return l.finished(5) == 1 })
	if u := l.results[7][7].gpu; u.Millis > 600*uint64(patience/time.Millisecond) {
		t.Errorf("lease 7 had %+v", u)
	}
	awaitDevicesFree(t, r.agent)
}

// awaitDevicesFree waits until no share and no memory of any device is reserved.
func awaitDevicesFree(t *testing.T, a *Agent) {
	t.Helper()
	for i, d := range a.devs.Describe() {
		poll(t, "all devices to be free", func() bool {
			return a.devs.HasRoom(devices.Assignment{Positions: []int{i}, ShareMilli: devices.Whole}) &&
				a.devs.HasRoom(devices.Assignment{Positions: []int{i}, ShareMilli: 1, MemoryBytes: d.GetMemoryBytes()})
		})
	}
}

// TestUnnamedDevices: a coordinator of an earlier version counts, and says nothing
// of which.
func TestUnnamedDevices(t *testing.T) {
	t.Parallel()
	c, g := newCoordinator(t), newGate(t)
	r := c.start(Config{Executor: g, Capacity: cpus(64), Devices: newCards(3).open})
	s := c.welcomed()
	s.send(&volleyv1.ConnectResponse{Jobs: []*volleyv1.WorkerJob{jobOf(1, 10, gpuSpec(1))}, Grants: []*volleyv1.Grant{grantOf(1, 10, 0, 4)}})
	tasks := []*gated{g.next(), g.next(), g.next()}
	used := map[int]int{}
	a := r.agent
	a.mu.Lock()
	for _, s := range a.sched.slots {
		for _, at := range s.task.Devices.Positions {
			used[at]++
		}
	}
	a.mu.Unlock()
	if len(used) != 3 {
		t.Errorf("three tasks have the devices %v", used)
	}
	for _, x := range tasks {
		x.succeed()
	}
	g.next().succeed()
	l := newLedger(t)
	s.collect(l, true, "ends", func() bool { return l.finished(1) == 4 })
}

// TestDeviceEnvironment: tasks know their devices by UUID, and those without any
// that they have none.
func TestDeviceEnvironment(t *testing.T) {
	t.Parallel()
	x := &site{t: t, c: newCoordinator(t), dir: t.TempDir(), led: newLedger(t)}
	x.r = x.c.start(Config{DataDir: x.dir, Capacity: cpus(8), Devices: newCards(4).open})
	x.s = x.c.welcomed()
	spec := gpuSpec(1)
	spec.Command = nil
	spec.Run = `env | sort | grep -E 'VISIBLE|VOLLEY_GPU'; exit 0`
	// What a job says itself holds, also with a placeholder.
	spec.Env = []*volleyv1.EnvVar{{Name: "CUDA_VISIBLE_DEVICES", Value: "{index}"}}
	x.s.send(&volleyv1.ConnectResponse{
		Jobs: []*volleyv1.WorkerJob{jobOf(1, 3, spec)},
		Grants: []*volleyv1.Grant{
			deviceGrant(1, 0, 0, []string{"GPU-3", "GPU-1"}, 0, 1),
			deviceGrant(2, 250, 30<<30, []string{"GPU-0"}, 1, 1),
		},
	})
	x.s.collect(x.led, true, "results", func() bool { return x.led.finished(1)+x.led.finished(2) == 2 })
	g := grantOf(3, 1, 0, 1)
	g.Job = 2
	x.s.send(&volleyv1.ConnectResponse{Jobs: []*volleyv1.WorkerJob{jobOf(2, 1, &volleyv1.JobSpec{Run: spec.Run})}, Grants: []*volleyv1.Grant{g}})
	x.s.collect(x.led, true, "results", func() bool { return x.led.finished(3) == 1 })
	x.lease = 10
	for i, want := range []string{
		"CUDA_VISIBLE_DEVICES=0\nNVIDIA_VISIBLE_DEVICES=GPU-3,GPU-1\n",
		"CUDA_VISIBLE_DEVICES=1\nNVIDIA_VISIBLE_DEVICES=GPU-0\nVOLLEY_GPU_MEMORY=32212254720\nVOLLEY_GPU_SHARE=0.25\n",
	} {
		if out, problem := x.log(&volleyv1.LogRequest{Index: uint64(i)}); out != want || problem != "" {
			t.Errorf("index %d sees\n%swant\n%s%s", i, out, want, problem)
		}
	}
	r := &volleyv1.LogRequest{RequestId: 99, Job: 2, Attempt: 1, Stream: volleyv1.LogStream_LOG_STREAM_STDOUT, Credit: 1 << 20}
	x.s.send(&volleyv1.ConnectResponse{LogRequests: []*volleyv1.LogRequest{r}})
	var out strings.Builder
	x.s.await("log", func(m *volleyv1.ConnectRequest) bool {
		end := false
		for _, c := range m.GetLogs() {
			out.Write(c.GetData())
			end = end || c.GetEnd()
		}
		return end
	})
	if want := "CUDA_VISIBLE_DEVICES=\nNVIDIA_VISIBLE_DEVICES=void\n"; out.String() != want {
		t.Errorf("a task without devices sees %q, want %q", out.String(), want)
	}
}

// TestDeviceOutcomes: what ends a task with devices is told from what it says, and
// from what they say.
func TestDeviceOutcomes(t *testing.T) {
	t.Parallel()
	for _, supervised := range []bool{false, true} {
		t.Run(fmt.Sprintf("supervised=%v", supervised), func(t *testing.T) {
			t.Parallel()
			testDeviceOutcomes(t, supervised)
		})
	}
}

func testDeviceOutcomes(t *testing.T, supervised bool) {
	k := newCards(2)
	x := &site{t: t, c: newCoordinator(t), dir: t.TempDir(), led: newLedger(t)}
	cfg := Config{DataDir: x.dir, Capacity: cpus(8), Devices: k.open}
	if supervised {
		cfg.Supervisor = []string{os.Args[0], asSupervisor}
	}
	x.r = x.c.start(cfg)
	x.s = x.c.welcomed()
	const oom = "torch.OutOfMemoryError: CUDA out of memory. Tried to allocate 20.00 GiB"
	for i, tt := range []struct {
		name, run string
		xid       uint32
		outcome   volleyv1.Outcome
		reason    string
	}{
		{"success", "exit 0", 0, volleyv1.Outcome_OUTCOME_UNSPECIFIED, ""},
		{"failure", "echo wrong >&2; exit 3", 0, volleyv1.Outcome_OUTCOME_FAILED, ""},
		{"no memory", "printf 'Traceback:\n" + oom + "\nbye\n' >&2; exit 1", 0, volleyv1.Outcome_OUTCOME_GPU_OUT_OF_MEMORY, "out of GPU memory: " + oom},
		{"no memory, and went on", "echo '" + oom + "' >&2; exit 0", 0, volleyv1.Outcome_OUTCOME_UNSPECIFIED, ""},
		{"no memory on stdout", "echo 'OOM when allocating tensor'; exit 1", 0, volleyv1.Outcome_OUTCOME_GPU_OUT_OF_MEMORY, "out of GPU memory: OOM when allocating tensor"},
		{"its own fault", "exit 1", 31, volleyv1.Outcome_OUTCOME_FAILED, gpu.LookupXID(31).String()},
		{"information", "exit 1", 63, volleyv1.Outcome_OUTCOME_FAILED, ""},
		{"the device", "exit 1", 79, volleyv1.Outcome_OUTCOME_DEVICE_FAILED, "GPU-1: " + gpu.LookupXID(79).String()},
		// As when an operator has taken it back.
		{"its own fault on a device that has failed before", "exit 1", 13, volleyv1.Outcome_OUTCOME_FAILED, gpu.LookupXID(13).String()},
		{"failure on a device that has failed before", "exit 1", 0, volleyv1.Outcome_OUTCOME_FAILED, ""},
	} {
		lease, job := uint64(100+i), uint64(i+1)
		spec := gpuSpec(1)
		dir := t.TempDir()
		spec.Command, spec.Run = nil, "touch "+dir+"/up; while [ ! -e "+dir+"/go ]; do sleep 0.01; done; "+tt.run
		g := deviceGrant(lease, 0, 0, []string{"GPU-1"}, 0, 1)
		g.Job = job
		x.s.send(&volleyv1.ConnectResponse{Jobs: []*volleyv1.WorkerJob{jobOf(job, 1, spec)}, Grants: []*volleyv1.Grant{g}})
		awaitFile(t, filepath.Join(dir, "up"))
		// Events of before the account do not count for the task.
		poll(t, "the account of the task", func() bool {
			tasks := x.r.agent.devs.Monitor().Current(nil)
			return len(tasks) == 1 && tasks[0].Task.Key == gpu.Key{Lease: lease} && tasks[0].Task.PID > 0
		})
		if tt.xid != 0 {
			k.xid(t, 1, tt.xid)
			m := x.s.await("event", func(m *volleyv1.ConnectRequest) bool {
				if m.GetReport() != nil {
					x.led.add(m.GetReport())
					x.s.send(&volleyv1.ConnectResponse{AckedSeq: m.GetReport().GetSeq()})
				}
				return len(m.GetDeviceEvents()) > 0
			}).GetDeviceEvents()
			if len(m) != 1 || m[0].GetUuid() != "GPU-1" || m[0].GetXid() != tt.xid || m[0].GetAtMs() == 0 {
				t.Errorf("%s: the coordinator is told %v", tt.name, m)
			}
			failed := m[0].GetHealth() == volleyv1.DeviceHealth_DEVICE_HEALTH_FAILED
			if failed != (tt.outcome == volleyv1.Outcome_OUTCOME_DEVICE_FAILED) {
				t.Errorf("%s: the coordinator is told %v", tt.name, m)
			}
		}
		touchFile(t, filepath.Join(dir, "go"))
		x.s.collect(x.led, true, tt.name, func() bool { return x.led.finished(lease) == 1 })
		row := x.led.results[lease][0]
		if tt.xid == 31 {
			findingtest.WantKind(t, finding.GPUFault, row.findings...)
		}
		if row.outcome != tt.outcome || row.reason != tt.reason {
			t.Errorf("%s: %v %q, want %v %q", tt.name, row.outcome, row.reason, tt.outcome, tt.reason)
		}
		if row.gpu.Millis == 0 || row.gpu.Millis > row.duration/1000+1 {
			t.Errorf("%s: %d ms of a device in %d us", tt.name, row.gpu.Millis, row.duration)
		}
	}
	// The next Hello says what the device is.
	x.s.end <- nil
	x.s = x.c.welcomed()
	if d := x.s.hello.GetDevices()[1]; d.GetHealth() != volleyv1.DeviceHealth_DEVICE_HEALTH_FAILED || !strings.Contains(d.GetHealthReason(), "XID 79") {
		t.Errorf("the next hello has %v", d)
	}
}
