// SPDX-License-Identifier: Apache-2.0

package gpu

import (
	"testing"
	"time"
)

// busy gives each device of a monitor two tasks with a process.
func busy(m *Monitor) {
	for d := range m.Devices() {
		for i := range 2 {
			m.Start(Task{Key: Key{uint64(d), uint64(i)}, Devices: []int{d}, ShareMilli: 500, PID: 100 + 100*i})
		}
	}
}

// once is what a monitor does once a second.
func once(m *Monitor, s *Sample) error {
	if err := m.src.Read(s); err != nil {
		return err
	}
	m.mu.Lock()
	s.CopyTo(&m.last)
	m.mu.Unlock()
	m.Observe(s)
	m.health.checkSample(s)
	return nil
}

// TestSteady wants no allocation for a sample, the second time.
func TestSteady(t *testing.T) {
	m := NewMonitor(newFake(parse(t, "devices: [{count: 8, name: A, memory: 80GiB}]"), "x", time.Now), Options{})
	m.Tracker = newTracker(m.Devices(), "testdata/proc")
	busy(m)
	var s Sample
	n := testing.AllocsPerRun(50, func() {
		if err := once(m, &s); err != nil {
			t.Fatal(err)
		}
	})
	if n > 0 {
		t.Errorf("%.1f allocations for each sample", n)
	}
}

// measure runs the loop of a monitor and reports which part of a processor it
// takes at one sample a second.
func measure(b *testing.B, src Source) {
	b.Helper()
	m := NewMonitor(src, Options{})
	m.Tracker = newTracker(m.Devices(), "testdata/proc")
	busy(m)
	var s Sample
	b.ReportAllocs()
	for b.Loop() {
		if err := once(m, &s); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/1e9*100, "%core@1Hz")
}

func BenchmarkFake8(b *testing.B) {
	measure(b, newFake(parse(b, "devices: [{count: 8, name: A, memory: 80GiB}]"), "x", time.Now))
}
