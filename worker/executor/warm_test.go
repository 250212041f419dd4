// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"io"
	"net"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/devices"
	"github.com/volley-batch/volley/worker/warm"
)

// emptyRecords are {}, and forget their answers.
type emptyRecords struct{}

func (emptyRecords) AppendRecord(dst []byte, _ uint64) ([]byte, error) {
	return append(dst, "{}"...), nil
}
func (emptyRecords) Done(uint64, []byte) {}
func (emptyRecords) Fail(uint64, string) {}
func (emptyRecords) Flush() error        { return nil }

// stoppedProcess tells why it is stopped, and ends the goroutine that does it.
type stoppedProcess struct {
	process
	reason chan string
}

func (p stoppedProcess) stop(reason string) {
	p.reason <- reason
	runtime.Goexit()
}

func runOfTwoRecords(task *Task) *warmRun {
	s := &Slot{p: &Processes{cfg: &Config{Devices: &devices.Manager{}}}, prep: &Prepared{}}
	t := &warmTask{mapTask: &mapTask{slot: s, task: task}, queue: warm.NewQueue(emptyRecords{}, []sharding.Run{{Count: 2}}, 0, false)}
	return &warmRun{slot: s, tasks: &warmTasks{slot: s, open: []*warmTask{t}}, history: &warmHistory{}}
}

// TestProgramThatStopsAsking has no timeout while it holds a record. That must not outlast its answer.
func TestProgramThatStopsAsking(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		task, proc := &Task{}, stoppedProcess{reason: make(chan string)}
		x := runOfTwoRecords(task)
		var notes []string
		x.note = func(text string) { notes = append(notes, text) }
		w := newWarmProgram(task)
		w.proc = proc
		ours, theirs := net.Pipe()
		conn := w.session.Accept(ours)
		defer conn.Close()
		go func() { _, _ = io.Copy(io.Discard, theirs) }()
		go x.serveWithProcess(w)
		say := func(line string) {
			conn.Serve([]byte(line))
			_, _ = conn.Read(nil) // the session acts when no further line has come
			synctest.Wait()
		}
		go func() {
			for range 2 {
				_, _ = theirs.Write(nil)
			}
		}()
		time.Sleep(time.Minute) // it loads
		say(`{"next": 1}`)
		time.Sleep(time.Minute) // it works
		say(`{"done": [[0, {}]]}`)
		answered := time.Now()
		time.Sleep(2 * stallTime)
		go func() { _, _ = io.Copy(io.Discard, conn) }()
		_, _ = theirs.Write([]byte(`{"next": 1}`))
		if reason := <-proc.reason; reason != "timeout" || time.Since(answered) != askTimeout {
			t.Errorf("stopped after %v: %s", time.Since(answered), reason)
		}
		if len(notes) != 2 || notes[0] != idleNote || notes[1] != midLineNote {
			t.Errorf("notes %q", notes)
		}
	})
}

func TestProgramThatSkipsARecordIsProbed(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		timeout, slowRow, want time.Duration
		probed, wantProbe      bool
	}{
		{want: 5 * time.Second, wantProbe: true},
		{slowRow: 7 * time.Second, want: 28 * time.Second, wantProbe: true},
		{slowRow: 3 * time.Minute, want: askTimeout},
		{probed: true, want: askTimeout},
		{timeout: time.Minute, want: time.Minute},
	} {
		x := &warmRun{slot: &Slot{prep: &Prepared{timeout: &JobTimeout{limit: tc.timeout}}}, history: &warmHistory{}, lines: true}
		x.history.flushes.Store(true)
		x.history.slowRow.Store(int64(tc.slowRow))
		for _, answered := range []bool{true, false} { // the second process gets the record first
			if got, probe := x.waitLimit(warm.Status{HasAsked: true, HasAnswered: answered, Holds: 1}, tc.probed); got != tc.want || probe != tc.wantProbe {
				t.Errorf("%+v: got %v, %v", tc, got, probe)
			}
		}
	}
	if got := (&processEnd{probed: true}).recordError(""); got != skippedError {
		t.Errorf("its error is %q", got)
	}
}

func TestTasksShareWhatTheirProgramUses(t *testing.T) {
	t.Parallel()
	var u warmUsage
	for _, step := range []struct {
		total, want    time.Duration
		peak, wantPeak int64
	}{{50, 50, 8, 8}, {70, 20, 4, 8}, {60, 0, 0, 8}, {75, 5, 9, 9}} {
		if cpuTime, peak := u.update(step.total, step.peak); cpuTime != step.want || peak != step.wantPeak {
			t.Errorf("%+v: got %d and %d", step, cpuTime, peak)
		}
	}
}

func TestWarmProgramDoesNotTimeOutWhileItWaitsForAPermit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		task, proc := &Task{}, stoppedProcess{reason: make(chan string)}
		x := runOfTwoRecords(task)
		w := newWarmProgram(task)
		w.proc, w.session.Clock = proc, new(clock.Pausable)
		w.session.Clock.SetPaused(true)
		time.AfterFunc(time.Hour, func() { w.session.Clock.SetPaused(false) })
		began := time.Now()
		go x.serveWithProcess(w)
		if reason := <-proc.reason; time.Since(began) != time.Hour+askTimeout {
			t.Errorf("stopped after %v: %s", time.Since(began), reason)
		}
	})
}
