// SPDX-License-Identifier: Apache-2.0

package gpu

import (
	"context"
	"math"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/testing/waittest"
)

// hand is a clock that is set by hand.
type hand struct {
	mu sync.Mutex
	at time.Time
}

func newHand() *hand { return &hand{at: time.Unix(1_800_000_000, 0)} }

func (h *hand) now() time.Time {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.at
}

func (h *hand) pass(d time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.at = h.at.Add(d)
}

func parse(t testing.TB, text string) *script {
	t.Helper()
	s, err := parseScript([]byte(text), "/triggers")
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func fakeNode(t *testing.T) (*Fake, *hand) {
	t.Helper()
	s, err := readScript("testdata/node.yaml")
	if err != nil {
		t.Fatal(err)
	}
	h := newHand()
	return newFake(s, "node-1", h.now), h
}

func TestFakeDevices(t *testing.T) {
	t.Parallel()
	f, h := fakeNode(t)
	devices := f.Devices()
	if len(devices) != 9 {
		t.Fatalf("%d devices, want 9", len(devices))
	}
	again := newFake(f.script, "node-1", h.now).Devices()
	if diff := cmp.Diff(devices, again); diff != "" {
		t.Errorf("a second start has other devices:\n%s", diff)
	}
	if other := newFake(f.script, "node-2", h.now).Devices(); other[0].UUID == devices[0].UUID || other[8].UUID == devices[8].UUID {
		t.Error("two workers have the same device")
	}
	if d := devices[8]; d.Profile != "3g.71gb" || d.Memory != 71*gib || d.PowerMilli != 428 || d.Multiprocessors != 56 {
		t.Errorf("the third instance: %+v", d)
	}
	want := []uint32{0, 1, 1, 1, 7, 7, 7, 7, 7}
	if diff := cmp.Diff(want, devices[0].Distance); diff != "" {
		t.Errorf("distances of device 0:\n%s", diff)
	}
	want = []uint32{7, 7, 7, 7, 0, 3, 6, 6, 6}
	if diff := cmp.Diff(want, devices[4].Distance); diff != "" {
		t.Errorf("distances of device 4:\n%s", diff)
	}
	f.script.Devices[0].Nodes = []yamlString{{v: "/a"}, {v: "/b"}, {v: "/c"}, {v: "/d"}}
	if d := newFake(f.script, "node-1", h.now).Devices(); d[2].Nodes[0] != "/c" || d[4].Nodes != nil {
		t.Errorf("nodes %q, %q", d[2].Nodes, d[4].Nodes)
	}
	bare := newFake(parse(t, "devices: [{count: 2, name: A, memory: 1GiB}]"), "x", h.now).Devices()
	if bare[0].Distance != nil || bare[0].NUMA != -1 {
		t.Errorf("of a node that the script says nothing of: %+v", bare[0])
	}
}

// TestFakeFollowsTasks wants load, memory, power and energy from the tasks that
// hold devices.
func TestFakeFollowsTasks(t *testing.T) {
	t.Parallel()
	f, h := fakeNode(t)
	var s Sample
	read(t, f, &s)
	idle := figures(&s.Readings[3])
	if idle[Utilization] != 0 || idle[Power] != 75_000 || idle[MemoryUsed] != 0 || idle[Energy] != 0 || idle[ClockReasons] != clockIdle {
		t.Errorf("with nothing on it: %v", idle)
	}
	f.startTask(Task{Key: Key{1, 1}, Name: "5:1", Devices: []int{3}, ShareMilli: 500, PID: 77})
	h.pass(10 * time.Second)
	read(t, f, &s)
	busy := figures(&s.Readings[3])
	// Half of the device: 0.45 of the time, 0.36 of the multiprocessors.
	watts := 75 + 625*(0.4*0.45+0.6*0.36)
	want := map[Field]uint64{
		Utilization: 450, SMActive: 360, MemoryUsed: 141 * gib / 4, Power: uint64(math.Round(watts * 1000)),
		Energy: uint64(math.Round(watts * 10_000)), Temperature: 55, SMClock: 1980, ClockReasons: 0,
	}
	for field, v := range want {
		if busy[field] != v {
			t.Errorf("field %d is %d, want %d", field, busy[field], v)
		}
	}
	wantP := Process{Device: 3, PID: 77, Memory: 141 * gib / 4, SMMilli: 450, HasMemory: true, HasSM: true}
	if diff := cmp.Diff(wantP, s.Processes[len(s.Processes)-1]); diff != "" {
		t.Errorf("its process:\n%s", diff)
	}
	f.endTask(Key{1, 1})
	h.pass(time.Second)
	read(t, f, &s)
	after := figures(&s.Readings[3])
	if after[Utilization] != 0 || after[MemoryUsed] != 0 || after[Energy] != want[Energy]+75_000 {
		t.Errorf("after the task: %v", after)
	}
}

func TestFakeProfiles(t *testing.T) {
	t.Parallel()
	f, h := fakeNode(t)
	var s Sample
	f.startTask(Task{Key: Key{1, 1}, Name: "7:1", Devices: []int{2}, ShareMilli: 125})
	f.startTask(Task{Key: Key{1, 2}, Name: "7:2", Devices: []int{2}, ShareMilli: 125})
	f.startTask(Task{Key: Key{2, 0}, Name: "8:0", Devices: []int{6}})
	read(t, f, &s)
	if v, _ := s.Readings[2].Get(Utilization); v != 0 {
		t.Errorf("before `after` the utilisation is %d", v)
	}
	h.pass(time.Second)
	// Its process is told a moment later.
	f.startTask(Task{Key: Key{1, 2}, Name: "7:2", Devices: []int{2}, ShareMilli: 125, PID: 9})
	h.pass(time.Second)
	read(t, f, &s)
	have := figures(&s.Readings[2])
	if have[Utilization] != 200 || have[SMActive] != 200 || have[MemoryUsed] != 8*gib {
		t.Errorf("two of the profile: %v", have)
	}
	instance := figures(&s.Readings[6])
	if instance[MemoryUsed] != 18*gib/4 || instance[SMActive] != 720 {
		t.Errorf("a quarter of an instance: %v", instance)
	}
	if _, ok := instance[Utilization]; ok {
		t.Error("an instance has a utilisation")
	}
	if _, ok := s.Readings[4].Get(SMActive); ok {
		t.Error("a device without GPM has it")
	}
	// More than there is, is not used.
	for i := range uint64(40) {
		f.startTask(Task{Key: Key{3, i}, Name: "7:9", Devices: []int{2}})
	}
	h.pass(3 * time.Second)
	read(t, f, &s)
	devices := f.Devices()
	plausible(t, 2, &devices[2], &s.Readings[2])
	if v, _ := s.Readings[2].Get(Utilization); v != 1000 {
		t.Errorf("42 tasks use %d thousandths", v)
	}
}

func TestFakeTimeline(t *testing.T) {
	t.Parallel()
	f, h := fakeNode(t)
	var s Sample
	for _, want := range []uint64{200, 800, 200, 800} {
		read(t, f, &s)
		have := figures(&s.Readings[1])
		if have[Utilization] != want {
			t.Errorf("utilisation %d, want %d", have[Utilization], want)
		}
		if want == 800 && (have[MemoryUsed] != 141*gib/2 || have[Power] != 400_000 || have[Temperature] != 77 || have[SMActive] != 500) {
			t.Errorf("in the second step: %v", have)
		}
		h.pass(5 * time.Second)
	}
}

// TestFakeEvents lets the events of the script happen, in a bubble of time.
func TestFakeEvents(t *testing.T) {
	t.Parallel()
	f, h := fakeNode(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	signals := make(chan Signal, 16)
	go func() { _ = f.Watch(ctx, func(s Signal) { signals <- s }) }()
	h.pass(5 * time.Second)
	if s := <-signals; s.Device != 3 || s.XID != 48 {
		t.Errorf("first %+v, want XID 48 of device 3", s)
	}
	h.pass(time.Second)
	if s := <-signals; s.Device != 2 || s.XID != 79 {
		t.Errorf("second %+v, want XID 79 of device 2", s)
	}
	var s Sample
	read(t, f, &s)
	if !s.Readings[2].Lost || s.Readings[3].Lost {
		t.Error("it is not device 2 that is lost")
	}
	h.pass(time.Second)
	waittest.Until(t, "the devices", func() bool {
		read(t, f, &s)
		action, _ := s.Readings[4].Get(Recovery)
		bad, _ := s.Readings[5].Get(RowFailure)
		return action == 1 && bad == 1
	})
	h.pass(time.Second)
	waittest.Until(t, "the devices", func() bool {
		read(t, f, &s)
		return !s.Readings[2].Lost
	})
}

func TestFakeTriggers(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path := filepath.Join(dir, "gpus.yaml")
	write(t, dir, "gpus.yaml", "devices: [{name: A, memory: 1GiB}]\nevents:\n- {device: 0, xid: 31, trigger: fault}\n- {hang: 1h, trigger: hang}\n")
	f, err := OpenFake(path, "x", quiet())
	if err != nil {
		t.Fatal(err)
	}
	signals := make(chan Signal, 16)
	go func() { _ = f.Watch(t.Context(), func(s Signal) { signals <- s }) }()
	write(t, dir, "fault", "")
	if s := <-signals; s.XID != 31 {
		t.Errorf("%+v, want XID 31", s)
	}
	// When the file appears again it happens again.
	if err := os.Remove(filepath.Join(dir, "fault")); err != nil {
		t.Fatal(err)
	}
	waittest.Until(t, "the devices", func() bool {
		select {
		case s := <-signals:
			return s.XID == 31
		default:
			// The file comes and goes, until the watcher has seen both.
			if err := os.Remove(filepath.Join(dir, "fault")); err != nil {
				write(t, dir, "fault", "")
			}
			return false
		}
	})
	write(t, dir, "hang", "")
	waittest.Until(t, "the devices", func() bool {
		f.mu.Lock()
		defer f.mu.Unlock()
		return !f.hang.IsZero()
	})
	ended := make(chan error, 1)
	go func() { ended <- f.Read(&Sample{}) }()
	select {
	case err := <-ended:
		t.Fatalf("a read of a driver that hangs came back: %v", err)
	default:
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	if err := <-ended; err == nil {
		t.Error("a read that was closed has read")
	}
}

func TestFakeFileErrors(t *testing.T) {
	t.Parallel()
	const device = "devices: [{name: A, memory: 1GiB}]\n"
	tests := []struct {
		name, text, want string
	}{
		{"empty", "", "empty"},
		{"no devices", "devices: []\n", "no devices"},
		{"syntax", "devices: [\n", "line 1"},
		{"unknown key", "devices:\n  - name: A\n    memroy: 1GiB\n", `line 3, column 5: unknown field "memroy"`},
		{"binary", "\x7fELF\x02\x01\x00\xff", "not text"},
		{"a list", "- a\n- b\n", "line 1, column 1"},
		{"a word", "devices\n", "line 1, column 1"},
		{"twice", "devices: []\ndevices: []\n", "line 2, column 1"},
		{"second document", device + "---\ndevices: []\n", "more than one document"},
		{"no name", "devices: [{memory: 1GiB}]\n", "has no name"},
		{"no memory", "devices:\n  - name: A\n", "line 2, column 11"},
		{"bad size", "devices:\n  - name: A\n    memory: 1 gig\n", "line 3, column 13"},
		{"huge", "devices: [{name: A, memory: 2000TiB}]\n", "larger than 1024TiB"},
		{"many", "devices: [{name: A, memory: 1GiB, count: 65}]\n", "count is 65"},
		{"many in all", "devices: [{name: A, memory: 1GiB, count: 60}, {name: B, memory: 1GiB, count: 5}]\n", "65 devices in total"},
		{"bad profile", "devices: [{name: A, memory: 80GiB, mig: [9g.10gb]}]\n", "is not a MIG profile"},
		{"too many instances", "devices: [{name: A, memory: 80GiB, mig: [4g.40gb, 4g.40gb]}]\n", "larger than the GPU"},
		{"nodes", "devices: [{name: A, memory: 1GiB, nodes: [/dev/a, /dev/b]}]\n", "2 nodes for 1 devices"},
		{"relative node", "devices: [{name: A, memory: 1GiB, nodes: [dev/a]}]\n", "not an absolute path"},
		{"watts", "devices: [{name: A, memory: 1GiB, maxWatts: 10}]\n", "less than idleWatts"},
		{"part", device + "tasks: [{sm: 1.5}]\n", "not a fraction from 0 to 1"},
		{"not a number", device + "tasks: [{sm: NaN}]\n", "not a fraction from 0 to 1"},
		{"list", device + "tasks: [{sm: [1]}]\n", "line 2"},
		{"pattern", device + "tasks: [{match: '['}]\n", "is not a valid task name pattern"},
		{"duration", device + "tasks: [{after: 5}]\n", "not a duration"},
		{"negative", device + "tasks: [{after: -5s}]\n", "not a duration"},
		{"device", device + "timeline: [{device: 1, steps: [{at: 0s}]}]\n", "there is no device 1: they are 0 to 0"},
		{"no steps", device + "timeline: [{device: 0}]\n", "has no steps"},
		{"order", device + "timeline: [{device: 0, steps: [{at: 2s}, {at: 1s}]}]\n", "in the order"},
		{"repeat", device + "timeline: [{device: 0, repeat: 1s, steps: [{at: 2s}]}]\n", "after the timeline repeats"},
		{"no pid", device + "processes: [{device: 0}]\n", "has no pid"},
		{"no event", device + "events: [{}]\n", "neither a time nor an action"},
		{"two events", device + "events: [{device: 0, xid: 1, lost: true, at: 1s}]\n", "is one of"},
		{"no time", device + "events: [{device: 0, xid: 1}]\n", "either a time (at) or a file"},
		{"both times", device + "events: [{device: 0, xid: 1, at: 1s, trigger: x}]\n", "either a time (at) or a file"},
		{"event of nobody", device + "events: [{xid: 1, at: 1s}]\n", "has no device"},
		{"hang of one", device + "events: [{device: 0, hang: 1s, at: 1s}]\n", "leave device out"},
		{"recovery", device + "events: [{device: 0, recovery: hope, at: 1s}]\n", `"hope" is not one of none, reset`},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			_, err := parseScript([]byte(tt.text), "/")
			if err == nil {
				t.Fatal("it was taken")
			}
			if !strings.Contains(err.Error(), tt.want) {
				t.Errorf("error %q, want %q in it", err, tt.want)
			}
		})
	}
	if _, err := OpenFake("testdata/absent.yaml", "x", quiet()); err == nil || !strings.Contains(err.Error(), "absent.yaml") {
		t.Errorf("a file that is not there: %v", err)
	}
}

func FuzzFakeFile(f *testing.F) {
	text, err := os.ReadFile("testdata/node.yaml")
	if err != nil {
		f.Fatal(err)
	}
	f.Add(text)
	f.Add([]byte("devices: [{name: A, memory: 1GiB}]\nevents: [{device: 0, xid: 1, trigger: x}]\n"))
	f.Fuzz(func(t *testing.T, text []byte) {
		s, err := parseScript(text, "/")
		if err != nil {
			return
		}
		h := newHand()
		fake := newFake(s, "x", h.now)
		fake.startTask(Task{Key: Key{1, 1}, Name: "1:1", Devices: []int{0}})
		h.pass(time.Minute)
		var sample Sample
		if len(s.Events) == 0 {
			if err := fake.Read(&sample); err != nil {
				t.Fatal(err)
			}
			for i, d := range fake.Devices() {
				if v, _ := sample.Readings[i].Get(MemoryUsed); v > d.Memory {
					t.Errorf("uses %d of %d", v, d.Memory)
				}
			}
		}
	})
}

func TestScriptWithByteOrderMark(t *testing.T) {
	t.Parallel()
	const text = "devices:\r\n  - {name: A, memory: 1GiB}\r\n"
	utf16 := "\xff\xfe" + strings.Join(strings.Split(text, ""), "\x00") + "\x00"
	for _, file := range []string{"\ufeff" + text, utf16} {
		if s, err := parseScript([]byte(file), "."); err != nil || len(s.Devices) != 1 {
			t.Errorf("%q: %+v, %v", file, s, err)
		}
	}
}
