// SPDX-License-Identifier: Apache-2.0

package gpu

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// figures lets a second pass in which the first device does what is said.
func (tt *trackerTest) figures(f map[Field]uint64, ps ...Process) {
	tt.pass(time.Second)
	s := Sample{At: tt.hand.now(), Readings: make([]Reading, 2), Processes: ps}
	for field, v := range f {
		s.Readings[0].Set(field, v)
	}
	tt.Observe(&s)
}

// TestTrackerMemoryAndTensor: what is not measured is not there, and zero is zero.
func TestTrackerMemoryAndTensor(t *testing.T) {
	t.Parallel()
	tt := newTrackerTest(t)
	tt.Start(Task{Key: a, Devices: []int{0}, PID: 100})
	tt.figures(map[Field]uint64{Utilization: 1000, SMActive: 400, DRAM: 800, Tensor: 0, MemoryUtilization: 500}, at(0, 100, gib, 1000))
	tt.figures(map[Field]uint64{Utilization: 1000, SMActive: 400, DRAM: 600, Tensor: 0, MemoryUtilization: 700}, at(0, 100, gib, 1000))
	u := tt.end(a)
	if want := (Mean{700, true}); u.DRAM != want || u.Tensor != (Mean{0, true}) || u.MemoryBusy != (Mean{600, true}) {
		t.Errorf("DRAM %v, tensor %v, memory %v", u.DRAM, u.Tensor, u.MemoryBusy)
	}
	tt.Start(Task{Key: b, Devices: []int{0}, PID: 200})
	tt.figures(map[Field]uint64{Utilization: 1000, MemoryUtilization: 300}, at(0, 200, gib, 1000))
	if u := tt.end(b); u.DRAM.Known || u.Tensor.Known || u.MemoryBusy != (Mean{300, true}) {
		t.Errorf("without GPM: DRAM %v, tensor %v, memory %v", u.DRAM, u.Tensor, u.MemoryBusy)
	}
	// Two share by the time of their multiprocessors.
	tt.Start(Task{Key: a, Devices: []int{0}, PID: 100})
	tt.Start(Task{Key: b, Devices: []int{0}, PID: 200})
	tt.figures(map[Field]uint64{Utilization: 800, DRAM: 400}, at(0, 100, gib, 600), at(0, 200, gib, 200))
	if ua, ub := tt.end(a), tt.end(b); ua.DRAM.Milli != 300 || ub.DRAM.Milli != 100 {
		t.Errorf("of 400 each has %v and %v, want 300 and 100", ua.DRAM, ub.DRAM)
	}
}

// TestTrackerSaysWhatIsSplit: where the driver does not say what each process did,
// the parts are equal, and said to be.
func TestTrackerSaysWhatIsSplit(t *testing.T) {
	t.Parallel()
	for _, x := range []struct {
		name   string
		ps     []Process
		util   uint64
		ua, ub uint32
		split  bool
	}{
		{"measured", []Process{at(0, 100, gib, 600), at(0, 200, gib, 200)}, 800, 600, 200, false},
		{"not measured", []Process{{PID: 100}, {PID: 200}}, 800, 400, 400, true},
		{"one has a process", []Process{{PID: 100}}, 800, 800, 0, false},
		{"nothing to split", []Process{{PID: 100}, {PID: 200}}, 0, 0, 0, false},
	} {
		t.Run(x.name, func(t *testing.T) {
			t.Parallel()
			tt := newTrackerTest(t)
			tt.Start(Task{Key: a, Devices: []int{0}, ShareMilli: 500, PID: 100})
			tt.Start(Task{Key: b, Devices: []int{0}, ShareMilli: 500, PID: 200})
			tt.figures(map[Field]uint64{Utilization: x.util}, x.ps...)
			var live []bool
			for _, c := range tt.Current(nil) {
				live = append(live, c.Split)
			}
			if d := cmp.Diff([]bool{x.split, x.split}, live); d != "" {
				t.Errorf("live (-want +got)\n%s", d)
			}
			ua, ub := tt.end(a), tt.end(b)
			if ua.UtilizationMilli != x.ua || ub.UtilizationMilli != x.ub || ua.Split != x.split || ub.Split != x.split {
				t.Errorf("%+v and %+v", ua, ub)
			}
		})
	}
	// One that has the device to itself has all that it does.
	tt := newTrackerTest(t)
	tt.Start(Task{Key: a, Devices: []int{0}, ShareMilli: 500, PID: 100})
	tt.figures(map[Field]uint64{Utilization: 700}, Process{PID: 100})
	if u := tt.end(a); u.Split || u.UtilizationMilli != 700 {
		t.Errorf("alone: %+v", u)
	}
}

// TestTrackerResume: the account of a task goes on in another process.
func TestTrackerResume(t *testing.T) {
	t.Parallel()
	first := newTrackerTest(t)
	task := Task{Key: a, Devices: []int{0}, PID: 100}
	first.Start(task)
	load := func(util, sm, dram uint64) map[Field]uint64 {
		return map[Field]uint64{Utilization: util, SMActive: sm, DRAM: dram, Power: 100_000}
	}
	first.figures(load(1000, 800, 600), at(0, 100, 8*gib, 1000))
	first.figures(load(1000, 800, 600), at(0, 100, 2*gib, 1000))
	b, err := json.Marshal(first.Save(nil))
	if err != nil {
		t.Fatal(err)
	}
	var saved []SavedAccount
	if err := json.Unmarshal(b, &saved); err != nil {
		t.Fatal(err)
	}
	if len(saved) != 1 || saved[0].Key != a {
		t.Fatalf("saved %s", b)
	}
	second := newTrackerTest(t)
	second.hand = first.hand
	second.Tracker.now = first.hand.now
	second.pass(2 * time.Second) // nobody is there
	second.Resume(task, saved[0])
	second.figures(load(400, 200, 0), at(0, 100, gib, 400))
	second.figures(load(400, 200, 0), at(0, 100, gib, 400))
	u := second.end(a)
	want := Usage{
		PeakMemory: 8 * gib, Samples: 4, GPUTime: 6 * time.Second, EnergyMilliJoules: 200_000,
		UtilizationMilli: 700, SMActiveMilli: 500, DRAM: Mean{300, true},
	}
	if d := cmp.Diff(want, u); d != "" {
		t.Errorf("(-want +got)\n%s", d)
	}
}
