// SPDX-License-Identifier: Apache-2.0

package gpu

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// bench is a tracker with two devices, a clock set by hand and a /proc without
// processes.
type trackerTest struct {
	*Tracker
	*hand
	t      *testing.T
	energy [2]uint64
}

func newTrackerTest(t *testing.T, devices ...Device) *trackerTest {
	t.Helper()
	if len(devices) == 0 {
		devices = make([]Device, 2)
	}
	tt := &trackerTest{hand: newHand(), t: t}
	tt.Tracker = newTracker(devices, "testdata/proc")
	tt.Tracker.now = tt.hand.now
	return tt
}

// second lets one pass in which the devices work.
func (tt *trackerTest) second(util, sm, mw [2]uint64, ps ...Process) {
	tt.pass(time.Second)
	tt.look(util, sm, mw, ps...)
}

func (tt *trackerTest) look(util, sm, mw [2]uint64, ps ...Process) {
	s := Sample{At: tt.hand.now(), Readings: make([]Reading, 2), Processes: ps}
	for d := range s.Readings {
		tt.energy[d] += mw[d]
		r := &s.Readings[d]
		r.Set(Utilization, util[d])
		r.Set(SMActive, sm[d])
		r.Set(Power, mw[d])
		r.Set(Energy, tt.energy[d])
	}
	tt.Observe(&s)
}

func (tt *trackerTest) end(k Key) Usage {
	tt.t.Helper()
	u, ok := tt.End(k)
	if !ok {
		tt.t.Fatalf("task %v has no account", k)
	}
	return u
}

// at is a process of testdata/proc, see its README.
func at(device, pid int, memory uint64, sm uint32) Process {
	return Process{Device: device, PID: pid, Memory: memory, HasMemory: true, SMMilli: sm, HasSM: true}
}

var (
	a = Key{Lease: 1, Index: 0}
	b = Key{Lease: 2, Index: 5}
)

func TestTrackerOneTask(t *testing.T) {
	t.Parallel()
	tt := newTrackerTest(t)
	tt.look([2]uint64{}, [2]uint64{}, [2]uint64{100_000, 100_000})
	tt.Start(Task{Key: a, Devices: []int{0, 1}, PID: 100})
	tt.second([2]uint64{1000, 500}, [2]uint64{800, 200}, [2]uint64{600_000, 300_000}, at(0, 100, 4*gib, 1000), at(1, 100, 2*gib, 500))
	tt.second([2]uint64{1000, 500}, [2]uint64{800, 200}, [2]uint64{600_000, 300_000}, at(0, 100, 3*gib, 1000), at(1, 100, 4*gib, 500))
	tt.pass(500 * time.Millisecond)
	want := Usage{
		PeakMemory: 7 * gib, UtilizationMilli: 750, SMActiveMilli: 500, GPUTime: 5 * time.Second, Samples: 2,
		// Two seconds measured, and half a one at the last power.
		EnergyMilliJoules: 1_800_000 + 450_000,
	}
	if diff := cmp.Diff(want, tt.end(a)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if _, ok := tt.End(a); ok {
		t.Error("it has an account after its end")
	}
}

// TestTrackerTwoShare splits one device by what the processes of each do.
func TestTrackerTwoShare(t *testing.T) {
	t.Parallel()
	tt := newTrackerTest(t)
	tt.look([2]uint64{}, [2]uint64{}, [2]uint64{100_000, 0})
	tt.Start(Task{Key: a, Devices: []int{0}, ShareMilli: 250, PID: 100})
	tt.Start(Task{Key: b, Devices: []int{0}, ShareMilli: 750, PID: 200})
	for range 4 {
		tt.second([2]uint64{800, 0}, [2]uint64{400, 0}, [2]uint64{400_000, 0}, at(0, 100, gib, 200), at(0, 201, 2*gib, 400), at(0, 202, gib, 200))
	}
	ua, ub := tt.end(a), tt.end(b)
	want := Usage{PeakMemory: gib, UtilizationMilli: 200, SMActiveMilli: 100, GPUTime: time.Second, EnergyMilliJoules: 400_000, Samples: 4}
	if diff := cmp.Diff(want, ua); diff != "" {
		t.Errorf("the first (-want +got):\n%s", diff)
	}
	want = Usage{PeakMemory: 3 * gib, UtilizationMilli: 600, SMActiveMilli: 300, GPUTime: 3 * time.Second, EnergyMilliJoules: 1_200_000, Samples: 4}
	if diff := cmp.Diff(want, ub); diff != "" {
		t.Errorf("the second (-want +got):\n%s", diff)
	}
}

// TestTrackerUnknownSplit wants equal parts among those that use the device,
// where nobody says how much.
func TestTrackerUnknownSplit(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name   string
		ps     []Process
		ua, ub uint64
	}{
		{"no processes seen", nil, 200_000, 200_000},
		{"both seen", []Process{{PID: 100}, {PID: 201}}, 200_000, 200_000},
		{"one seen", []Process{{PID: 100}}, 400_000, 0},
	}
	for _, x := range tests {
		t.Run(x.name, func(t *testing.T) {
			t.Parallel()
			tt := newTrackerTest(t)
			tt.look([2]uint64{}, [2]uint64{}, [2]uint64{})
			tt.Start(Task{Key: a, Devices: []int{0}, ShareMilli: 250, PID: 100})
			tt.Start(Task{Key: b, Devices: []int{0}, ShareMilli: 750, PID: 200})
			tt.second([2]uint64{800, 0}, [2]uint64{}, [2]uint64{400_000, 0}, x.ps...)
			if ua, ub := tt.end(a).EnergyMilliJoules, tt.end(b).EnergyMilliJoules; ua != x.ua || ub != x.ub {
				t.Errorf("%d and %d mJ, want %d and %d", ua, ub, x.ua, x.ub)
			}
		})
	}
}

// TestTrackerShortTasks follow each other between two samples. None is seen, and
// each gets its time and the energy by the last power; the one that the sample
// finds gets the rest of what was measured.
func TestTrackerShortTasks(t *testing.T) {
	t.Parallel()
	tt := newTrackerTest(t)
	tt.look([2]uint64{}, [2]uint64{}, [2]uint64{})
	tt.second([2]uint64{}, [2]uint64{}, [2]uint64{500_000, 0})
	var sum uint64
	for i := range uint64(3) {
		k := Key{Lease: 9, Index: i}
		tt.Start(Task{Key: k, Devices: []int{0}, ShareMilli: 500})
		tt.pass(200 * time.Millisecond)
		u := tt.end(k)
		if u.GPUTime != 100*time.Millisecond || u.Samples != 0 || u.PeakMemory != 0 || u.EnergyMilliJoules != 100_000 {
			t.Errorf("task %d: %+v", i, u)
		}
		sum += u.EnergyMilliJoules
	}
	tt.Start(Task{Key: a, Devices: []int{0}})
	tt.pass(400 * time.Millisecond)
	tt.look([2]uint64{}, [2]uint64{}, [2]uint64{600_000, 0})
	if u := tt.end(a); u.EnergyMilliJoules != 240_000 || sum+u.EnergyMilliJoules > 600_000 {
		t.Errorf("the last: %d mJ, the others %d, of 600000 measured", u.EnergyMilliJoules, sum)
	}
}

// TestTrackerEnergyAddsUp wants the parts of tasks that come and go to be what
// the device took while it had some.
func TestTrackerEnergyAddsUp(t *testing.T) {
	t.Parallel()
	tt := newTrackerTest(t)
	tt.look([2]uint64{}, [2]uint64{}, [2]uint64{})
	var sum float64
	alive := 0
	for i := range 40 {
		if i%3 == 0 || alive == 0 {
			tt.Start(Task{Key: Key{Lease: 1, Index: uint64(i)}, Devices: []int{0}})
			alive++
		}
		tt.second([2]uint64{900, 0}, [2]uint64{500, 0}, [2]uint64{300_000, 0})
		if i%5 == 4 {
			for j := range i + 1 {
				if u, ok := tt.End(Key{Lease: 1, Index: uint64(j)}); ok {
					sum += float64(u.EnergyMilliJoules)
					alive--
					break
				}
			}
		}
	}
	for j := range 40 {
		if u, ok := tt.End(Key{Lease: 1, Index: uint64(j)}); ok {
			sum += float64(u.EnergyMilliJoules)
		}
	}
	if want := 40 * 300_000.0; sum < want-40 || sum > want+40 {
		t.Errorf("%.0f mJ in all, want %.0f", sum, want)
	}
}

// TestTrackerInstance wants of the power of a GPU the part of the instance.
func TestTrackerInstance(t *testing.T) {
	t.Parallel()
	tt := newTrackerTest(t, Device{PowerMilli: 125}, Device{})
	tt.look([2]uint64{}, [2]uint64{}, [2]uint64{})
	tt.Start(Task{Key: a, Devices: []int{0}})
	s := Sample{At: tt.hand.now().Add(time.Second), Readings: make([]Reading, 2)}
	s.Readings[0].Set(Power, 400_000)
	s.Readings[0].Set(Energy, 400_000)
	s.Readings[0].Set(GraphicsActive, 700)
	tt.pass(time.Second)
	tt.Observe(&s)
	if u := tt.end(a); u.EnergyMilliJoules != 50_000 || u.UtilizationMilli != 700 {
		t.Errorf("%+v, want an eighth of 400 J, and the time of the engine for the utilisation", u)
	}
}

// TestTrackerOwners maps processes by cgroup, by parents, by session, and those
// of other namespaces.
func TestTrackerOwners(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name string
		task Task
		pid  int
		own  bool
	}{
		{"itself", Task{PID: 100}, 100, true},
		{"another", Task{PID: 100}, 200, false},
		{"grandchild", Task{PID: 200}, 202, true},
		{"daemon in its session", Task{PID: 200}, 203, true},
		{"daemon in its cgroup", Task{PID: 300}, 303, true},
		{"daemon below its cgroup", Task{PID: 300}, 304, true},
		{"named cgroup", Task{Cgroup: "/volley/w1/t7"}, 303, true},
		{"cgroup of another", Task{Cgroup: "/volley/w1/t"}, 303, false},
		{"the worker's cgroup is no task's", Task{PID: 100}, 400, false},
		{"the supervisor's cgroup is no task's", Task{PID: 701}, 702, false},
		{"odd name", Task{PID: 100}, 101, true},
		{"circle of parents", Task{PID: 100}, 501, false},
		{"garbage", Task{PID: 100}, 600, false},
	}
	for _, x := range tests {
		t.Run(x.name, func(t *testing.T) {
			t.Parallel()
			tt := newTrackerTest(t)
			x.task.Key, x.task.Devices = a, []int{0}
			tt.Start(x.task)
			// A second task, so that a stranger is not taken for the only one's.
			tt.Start(Task{Key: b, Devices: []int{0}, PID: 999_999})
			tt.second([2]uint64{}, [2]uint64{}, [2]uint64{}, at(0, x.pid, gib, 0))
			if got := tt.end(a).PeakMemory == gib; got != x.own {
				t.Errorf("process %d is the task's: %v, want %v", x.pid, got, x.own)
			}
		})
	}
}

func TestTrackerForeignProcess(t *testing.T) {
	t.Parallel()
	tt := newTrackerTest(t)
	tt.Start(Task{Key: a, Devices: []int{0}, PID: 100})
	// 31337 is in no namespace of ours, 400 is somebody else's.
	tt.second([2]uint64{}, [2]uint64{}, [2]uint64{}, at(0, 31337, gib, 0), at(0, 400, 8*gib, 0))
	if u := tt.end(a); u.PeakMemory != gib {
		t.Errorf("peak %d, want the 1 GiB of the process that is not seen here", u.PeakMemory)
	}
}

// TestTrackerLateStart wants a process that was seen before its task was told,
// and the same number for another task later.
func TestTrackerLateStart(t *testing.T) {
	t.Parallel()
	tt := newTrackerTest(t)
	tt.second([2]uint64{}, [2]uint64{}, [2]uint64{}, at(0, 100, gib, 0))
	tt.Start(Task{Key: a, Devices: []int{0}, PID: 100})
	tt.second([2]uint64{}, [2]uint64{}, [2]uint64{}, at(0, 100, gib, 0))
	if u := tt.end(a); u.PeakMemory != gib {
		t.Errorf("the process seen before: peak %d", u.PeakMemory)
	}
	tt.Start(Task{Key: b, Devices: []int{0}, PID: 100})
	tt.second([2]uint64{}, [2]uint64{}, [2]uint64{}, at(0, 100, 2*gib, 0))
	if u := tt.end(b); u.PeakMemory != 2*gib {
		t.Errorf("the number taken again: peak %d", u.PeakMemory)
	}
}

func TestTrackerIdle(t *testing.T) {
	t.Parallel()
	tt := newTrackerTest(t)
	tt.Start(Task{Key: a, Devices: []int{0}, PID: 100})
	tt.Start(Task{Key: b, Devices: []int{0, 1}, PID: 200})
	if idle := tt.Idle(0, nil); len(idle) != 0 {
		t.Errorf("before the first measurement: %v", idle)
	}
	for range 10 {
		tt.second([2]uint64{300, 0}, [2]uint64{}, [2]uint64{}, at(0, 100, gib, 300), at(0, 200, gib, 0))
	}
	if diff := cmp.Diff([]Idle{{Key: b, For: 10 * time.Second}}, tt.Idle(5*time.Second, nil)); diff != "" {
		t.Errorf("idle (-want +got):\n%s", diff)
	}
	tt.second([2]uint64{0, 100}, [2]uint64{}, [2]uint64{}, at(1, 200, gib, 100))
	if idle := tt.Idle(500*time.Millisecond, nil); len(idle) != 1 || idle[0].Key != a || idle[0].For != time.Second {
		t.Errorf("after the other has worked: %v", idle)
	}
}

func TestTrackerEvents(t *testing.T) {
	t.Parallel()
	tt := newTrackerTest(t)
	tt.Start(Task{Key: a, Devices: []int{0}})
	tt.Start(Task{Key: b, Devices: []int{1}})
	tt.RecordEvent(Event{Device: 0, XID: 31, Class: Application, Reason: "page fault"})
	tt.RecordEvent(Event{Device: 0, XID: 79, Class: Hardware, Health: Failed, Reason: "gone"})
	tt.RecordEvent(Event{Device: 7})
	ua, ub := tt.end(a), tt.end(b)
	if e, ok := ua.Failure(); !ok || e.XID != 79 {
		t.Errorf("failure: %+v, %v", e, ok)
	}
	if e, ok := ua.ApplicationFault(); !ok || e.XID != 31 {
		t.Errorf("blame: %+v, %v", e, ok)
	}
	if _, ok := ub.Failure(); ok || len(ub.Events) != 0 {
		t.Errorf("the other has events: %+v", ub.Events)
	}
	tt.Start(Task{Key: a, Devices: []int{0}})
	for range 100 {
		tt.RecordEvent(Event{Device: 0, XID: 31})
	}
	if n := len(tt.end(a).Events); n != maxEvents {
		t.Errorf("%d events are kept", n)
	}
}

func TestTrackerBadInput(t *testing.T) {
	t.Parallel()
	tt := newTrackerTest(t)
	tt.Start(Task{Key: a, Devices: []int{-1, 0, 0, 2}, PID: -1})
	tt.Start(Task{Key: a, Devices: []int{1}})
	s := Sample{At: tt.hand.now(), Readings: make([]Reading, 1), Processes: []Process{{Device: -1}, {Device: 9, PID: 100}, {Device: 1, PID: 0}}}
	tt.Observe(&s)
	s.At = s.At.Add(-time.Hour) // the clock was set back
	tt.Observe(&s)
	tt.pass(time.Second)
	if u := tt.end(a); u.GPUTime != time.Second || u.EnergyMilliJoules != 0 {
		t.Errorf("%+v", u)
	}
	if got := len(tt.cards[0].tasks) + len(tt.cards[1].tasks) + len(tt.owners.pids); got != 0 {
		t.Errorf("%d things are left behind", got)
	}
}

// TestTrackerSteady wants no allocation for samples of tasks that are known.
func TestTrackerSteady(t *testing.T) {
	tt := newTrackerTest(t)
	s := Sample{At: tt.hand.now(), Readings: make([]Reading, 2)}
	for i := range 8 {
		tt.Start(Task{Key: Key{1, uint64(i)}, Devices: []int{i % 2}, PID: 100})
		s.Processes = append(s.Processes, at(i%2, 100, gib, 100))
	}
	tt.Observe(&s)
	n := testing.AllocsPerRun(100, func() {
		s.At = s.At.Add(time.Second)
		tt.Observe(&s)
	})
	if n > 0 {
		t.Errorf("%.1f allocations for each sample", n)
	}
}

func BenchmarkTracker(bm *testing.B) {
	const devices, tasks = 8, 64
	tracker := newTracker(make([]Device, devices), "testdata/proc")
	s := Sample{At: time.Now(), Readings: make([]Reading, devices)}
	for i := range tasks {
		tracker.Start(Task{Key: Key{1, uint64(i)}, Devices: []int{i % devices}, PID: 100, Name: fmt.Sprint(i)})
		s.Processes = append(s.Processes, at(i%devices, 100, gib, 100))
	}
	bm.ReportAllocs()
	for bm.Loop() {
		s.At = s.At.Add(time.Second)
		tracker.Observe(&s)
	}
}

// TestTrackerRanks: what a rank does on the GPU of another rank counts for that one, and not for a task of
// another job that shares the GPU.
func TestTrackerRanks(t *testing.T) {
	t.Parallel()
	tt := newTrackerTest(t)
	second := Key{Lease: a.Lease, Index: 1}
	tt.look([2]uint64{}, [2]uint64{}, [2]uint64{})
	tt.Start(Task{Key: b, Devices: []int{1}, ShareMilli: 400, PID: 300})
	tt.Start(Task{Key: a, Devices: []int{0}, ShareMilli: 600, PID: 100, IsRank: true})
	tt.Start(Task{Key: second, Devices: []int{1}, ShareMilli: 600, PID: 200, IsRank: true})
	tt.second([2]uint64{900, 800}, [2]uint64{}, [2]uint64{1000, 800},
		at(0, 101, 1<<30, 900), at(1, 101, 2<<30, 500), at(1, 201, 4<<30, 100), at(1, 300, 8<<30, 200))
	for key, want := range map[Key][3]uint64{a: {1 << 30, 900, 1000}, second: {6 << 30, 600, 600}, b: {8 << 30, 200, 200}} {
		u := tt.end(key)
		if got := [3]uint64{u.PeakMemory, uint64(u.UtilizationMilli), u.EnergyMilliJoules}; got != want {
			t.Errorf("%v: memory, utilization and energy are %v, want %v", key, got, want)
		}
	}
}

func TestActivityOfATask(t *testing.T) {
	t.Parallel()
	tt := newTrackerTest(t)
	var none [2]uint64
	wantActivity := func(want Activity) {
		t.Helper()
		if got := tt.ActivityOf(a); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
	tt.look(none, none, none)
	tt.Start(Task{Key: a, Devices: []int{0, 1}, PID: 100})
	wantActivity(Activity{})
	tt.second(none, none, none)
	wantActivity(Activity{Age: time.Second, Held: 2})
	tt.second(none, none, none, at(0, 100, gib, 0))
	wantActivity(Activity{Age: 2 * time.Second, Held: 2, Used: 1})
	tt.second([2]uint64{900, 20}, none, none, at(0, 100, gib, 900)) // a desktop is on the second
	wantActivity(Activity{Age: 3 * time.Second, Held: 2, Used: 1, HasComputed: true})
}
