// SPDX-License-Identifier: Apache-2.0

//go:build linux && cgo

package gpu

import (
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"github.com/NVIDIA/go-nvml/pkg/nvml/mock/server"
)

// TestNVMLEarly wants the XIDs of the time before somebody watches: tasks may run
// already, those of an earlier worker.
func TestNVMLEarly(t *testing.T) {
	t.Parallel()
	m := newMockNVML(t, 1, nil)
	openMock(t, m, t.TempDir())
	m.with(0, func(c *mockCard) {
		if c.asked["register"] != 1 {
			t.Errorf("of a source that is open, events are registered %d times, want once", c.asked["register"])
		}
	})
}

// TestNVMLWatchLost wants the XIDs of the GPUs that are left when one is lost, and
// of that one when it is back.
func TestNVMLWatchLost(t *testing.T) {
	t.Parallel()
	m := newMockNVML(t, 2, nil)
	s := openMock(t, m, t.TempDir())
	got := make(chan Signal, 16)
	m.with(0, func(c *mockCard) { c.lost = true })
	go func() { _ = s.Watch(t.Context(), func(e Signal) { got <- e }) }()
	m.xid(1, 48, noInstance)
	if e := <-got; e.Device != 1 || e.XID != 48 {
		t.Errorf("event %+v, want XID 48 of device 1", e)
	}
	e := s.subscribe()
	if e.watched != 1 || e.unsubscribed != 1 {
		t.Errorf("%d GPUs watched and %d that should be, want 1 and 1", e.watched, e.unsubscribed)
	}
	m.with(0, func(c *mockCard) { c.lost = false })
	if e = s.subscribe(); e.watched != 2 || e.unsubscribed != 0 {
		t.Errorf("%d GPUs watched and %d that should be, want 2 and none", e.watched, e.unsubscribed)
	}
}

// TestNVMLBadAtStart wants the other GPUs when one cannot be listed.
func TestNVMLBadAtStart(t *testing.T) {
	t.Parallel()
	for _, ret := range []nvml.Return{nvml.ERROR_UNKNOWN, nvml.ERROR_GPU_IS_LOST, nvml.ERROR_NO_PERMISSION} {
		m := newMockNVML(t, 3, nil)
		handle := m.DeviceGetHandleByIndexFunc
		m.DeviceGetHandleByIndexFunc = func(i int) (nvml.Device, nvml.Return) {
			if i == 1 {
				return nil, ret
			}
			return handle(i)
		}
		s := openMock(t, m, t.TempDir())
		var index []int
		for _, d := range s.Devices() {
			index = append(index, d.Index)
		}
		if !slices.Equal(index, []int{0, 2}) {
			t.Errorf("with %v of the second, GPUs %v are listed, want 0 and 2", ret, index)
		}
		var got Sample
		read(t, s, &got)
	}
}

// TestNVMLMute wants a GPU lost that has nothing but errors to say, and is not
// called lost by the driver; one error of many, or one reading, is not enough.
func TestNVMLMute(t *testing.T) {
	t.Parallel()
	m := newMockNVML(t, 2, nil)
	s := openMock(t, m, t.TempDir())
	calls := []string{"power", "utilization", "temperature", "limit", "energy", "reasons", "rows", "fields", "clock"}
	var got Sample
	refuse := func(ret nvml.Return, calls ...string) {
		m.with(1, func(c *mockCard) {
			clear(c.refuse)
			for _, call := range calls {
				c.refuse[call] = ret
			}
		})
	}
	refuse(nvml.ERROR_UNKNOWN, calls[1:]...)
	for range 2 * maxFailedReadings {
		if read(t, s, &got); got.Readings[1].Lost {
			t.Fatal("one that tells its power is lost")
		}
	}
	refuse(nvml.ERROR_UNKNOWN, calls...)
	for n := range maxFailedReadings {
		read(t, s, &got)
		if lost := n == maxFailedReadings-1; got.Readings[1].Lost != lost {
			t.Errorf("after %d readings of errors alone: lost is %v", n+1, !lost)
		}
	}
	if got.Readings[0].Lost {
		t.Error("the other one is lost")
	}
	refuse(nvml.SUCCESS)
	if read(t, s, &got); got.Readings[1].Lost {
		t.Error("it answers, and is lost")
	}
	refuse(nvml.ERROR_NOT_SUPPORTED, calls...)
	for range 2 * maxFailedReadings {
		if read(t, s, &got); got.Readings[1].Lost {
			t.Fatal("one that knows nothing is lost")
		}
	}
}

// TestNVMLRecovery: what is said in two ways is one action.
func TestNVMLRecovery(t *testing.T) {
	t.Parallel()
	m := newMockNVML(t, 1, nil)
	m.with(0, func(c *mockCard) {
		c.refuse["power"] = nvml.ERROR_RESET_REQUIRED
		c.fields[nvml.FI_DEV_GET_GPU_RECOVERY_ACTION] = 1
	})
	var got Sample
	read(t, openMock(t, m, t.TempDir()), &got)
	if v, ok := got.Readings[0].Get(Recovery); !ok || v != 1 {
		t.Errorf("the action is %d, %v; want 1, a reset", v, ok)
	}
}

// TestOpenHangs: a driver that hangs keeps the worker from nothing.
func TestOpenHangs(t *testing.T) {
	t.Parallel()
	hang, closed := make(chan struct{}), make(chan struct{})
	src := openWithin(time.Millisecond, slog.New(slog.DiscardHandler), func() Source {
		<-hang
		return closeTold{None{}, closed}
	})
	if src.Name() != "none" {
		t.Errorf("a driver that hangs is the source %s", src.Name())
	}
	close(hang)
	<-closed // the driver came too late, and is not left open
}

type closeTold struct {
	None
	closed chan struct{}
}

func (c closeTold) Close() error {
	close(c.closed)
	return nil
}

// TestNVMLMoreSamples: go-nvml panics when samples come between its two calls.
func TestNVMLMoreSamples(t *testing.T) {
	t.Parallel()
	m := newMockNVML(t, 1, nil)
	m.with(0, func(c *mockCard) { c.compute = []nvml.ProcessInfo{{Pid: 10, UsedGpuMemory: gib}} })
	room, n := make([]nvml.ProcessUtilizationSample, 4), 4
	m.Devices[0].(*server.Device).GetProcessUtilizationFunc = func(uint64) ([]nvml.ProcessUtilizationSample, nvml.Return) {
		return room[:n], nvml.ERROR_INSUFFICIENT_SIZE
	}
	s := openMock(t, m, t.TempDir())
	for _, n = range []int{4, 5} {
		var got Sample
		read(t, s, &got)
		if len(got.Processes) != 1 || got.Processes[0].HasSM || got.Processes[0].Memory != gib {
			t.Errorf("with %d samples: processes %+v, want one without its part of the multiprocessors", n, got.Processes)
		}
	}
}
