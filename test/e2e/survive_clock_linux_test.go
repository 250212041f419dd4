// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/testing/buildtest"
)

// TestSurviveClockSteps: the wall clocks of the coordinator, of a worker, of both
// are set by an hour, forward and back. Nothing runs twice, nothing is lost or
// waits, connections are made anew, and a drain takes as long as was said.
func TestSurviveClockSteps(t *testing.T) {
	t.Parallel()
	files, err := buildtest.SteppedClock(t.Context())
	if errors.Is(err, errors.ErrUnsupported) {
		t.Skip(err)
	}
	if err != nil {
		t.Fatal(err)
	}
	overlay, err := buildtest.Overlay(t.TempDir(), files)
	if err != nil {
		t.Fatal(err)
	}
	stepped := filepath.Join(t.TempDir(), "volley")
	if err := buildtest.Build(t.Context(), stepped, "cmd/volley", overlay); err != nil {
		t.Fatal(err)
	}
	f := newField(bounded(t), t)
	set := func(name string, by time.Duration) {
		t.Helper()
		file, err := os.OpenFile(f.path(name+".clock"), os.O_CREATE|os.O_WRONLY, 0o600)
		if err == nil {
			_, err = file.Write(binary.NativeEndian.AppendUint64(nil, uint64(int64(by/time.Second))))
		}
		if err != nil {
			t.Fatal(err)
		}
		if err := file.Close(); err != nil {
			t.Fatal(err)
		}
	}
	for name, h := range f.hosts {
		set(name, 0)
		h.program, h.env = stepped, []string{buildtest.ClockFile + "=" + f.path(name+".clock")}
	}
	f.coordinator()
	f.worker("w1", "--cpus", "8")
	long, open := f.beating("long", 4)
	f.worker("w2", "--cpus", "8")
	connected := 1
	n, tasks := 0, sized(16, 40)
	works := func(what string) {
		t.Helper()
		n++
		name := fmt.Sprint("short", n)
		beats := len(f.lines("long.beats"))
		f.succeeded(f.short(name, tasks), tasks, 0)
		f.once(name, tasks)
		f.until("the long tasks to go on", func() bool { return len(f.lines("long.beats")) > beats+4 })
		if starts := f.lines("long.starts"); len(starts) != 4 {
			t.Fatalf("%s: the long tasks were started anew: %q", what, starts)
		}
	}
	for _, by := range []time.Duration{time.Hour, -time.Hour} {
		for _, whose := range [][]string{{"w1"}, {"c"}, {"c", "w1", "w2"}} {
			what := fmt.Sprintf("clock of %v set by %v", whose, by)
			for _, name := range whose {
				set(name, by)
			}
			works(what)
			f.signal("w1", syscall.SIGHUP) // it connects with the clock as it is
			connected++
			f.until("the worker, after its "+what, func() bool { return strings.Count(f.read("w1.log"), "msg=connected") >= connected })
			works(what + ", worker restarted")
			for _, name := range whose {
				set(name, 0)
			}
			works(what + ", and back")
		}
	}
	// A drain of ten minutes is not over because the clock says so.
	f.volley("node", "drain", "w1", "--deadline", "10m")
	set("c", time.Hour)
	beats := len(f.lines("long.beats"))
	f.until("the tasks of the drained node to go on", func() bool { return len(f.lines("long.beats")) > beats+4*2*beatsPerSecond })
	set("c", 0)
	f.volley("node", "resume", "w1")
	// And one of three seconds takes no hour.
	f.volley("node", "drain", "w1", "--deadline", "3s")
	set("c", -time.Hour)
	f.until("the tasks on the other worker", func() bool { return len(f.lines("long.starts")) == 8 })
	open()
	f.succeeded(long, 4, f.job(long).GetLostAttempts())
	f.apart("long.starts", 0)
	// The clocks were set indeed.
	var last time.Time
	jumps := 0
	for _, line := range f.lines("w1.log") {
		text, _, _ := strings.Cut(strings.TrimPrefix(line, "time="), " ")
		at, err := time.Parse(time.RFC3339Nano, text)
		if err != nil {
			continue
		}
		if !last.IsZero() && at.Sub(last).Abs() > 50*time.Minute {
			jumps++
		}
		last = at
	}
	if jumps < 4 {
		t.Errorf("the log of w1 has %d jumps of an hour, want 4 at least", jumps)
	}
}
