// SPDX-License-Identifier: Apache-2.0

package supervisor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/volley-batch/volley/internal/testing/waittest"
	supervisorv1 "github.com/volley-batch/volley/proto/volley/supervisor/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/runner"
)

// patience bounds every wait of a test.
const patience = 3 * time.Minute

// brief is the orphan time of a supervisor that soon ends when it has nothing to do,
// perhaps before its first agent comes.
const brief = 77 * time.Second

// asSupervisor makes the test binary a supervisor.
const asSupervisor = "as-supervisor"

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == asSupervisor {
		if err := Main(os.Args[2:], func(c *Config) {
			if c.checkEvery = 10 * time.Millisecond; c.OrphanTimeout == brief {
				c.idleTimeout = 300 * time.Millisecond
			}
		}); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	goleak.VerifyTestMain(m)
}

// harnesses numbers those of the process.
var harnesses atomic.Int64

// harness is a directory with a supervisor.
type harness struct {
	t    *testing.T
	dir  string
	node string
	c    *Client
	seq  uint64
}

func newHarness(t *testing.T, orphan time.Duration) *harness {
	t.Helper()
	// Longer than the address of a socket may be.
	h := &harness{t: t, dir: filepath.Join(t.TempDir(), strings.Repeat("long", 25))}
	// A supervisor ends what is left in the cgroups of its node.
	h.node = fmt.Sprintf("n-%d-%d", os.Getpid(), harnesses.Add(1))
	h.launch(orphan)
	return h
}

func (h *harness) launch(orphan time.Duration) {
	h.t.Helper()
	launch := func() (*Client, error) {
		return Launch(h.t.Context(), []string{os.Args[0], asSupervisor}, Config{Dir: h.dir, Node: h.node, Identity: "n/1", OrphanTimeout: orphan})
	}
	c, err := launch()
	for orphan == brief && errors.Is(err, ErrNotRunning) {
		c, err = launch()
	}
	if err != nil {
		h.t.Fatal(err)
	}
	h.use(c)
}

func (h *harness) attach() {
	h.t.Helper()
	c, err := Attach(h.t.Context(), h.dir)
	if err != nil {
		h.t.Fatal(err)
	}
	h.use(c)
}

func (h *harness) use(c *Client) {
	h.c = c
	h.t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		select {
		case <-c.Done():
			_ = c.conn.Close()
		default:
			if err := c.Shutdown(ctx); err != nil {
				h.t.Error(err)
			}
		}
		if c.exited != nil {
			<-c.exited
		}
	})
}

func (h *harness) close() {
	h.t.Helper()
	if err := h.c.Close(); err != nil && !errors.Is(err, syscall.ENOTCONN) {
		h.t.Fatal(err)
	}
}

func (h *harness) openSlot(n int, wait uint64) *SlotClient {
	h.t.Helper()
	l, err := h.c.OpenSlot(n, wait)
	if err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(l.Close)
	return l
}

func (h *harness) spawn(script string) *Spawn {
	h.seq++
	return &Spawn{
		Seq:    h.seq,
		Record: &supervisorv1.TaskRecord{Index: h.seq},
		Spec: runner.Spec{
			Path: "/bin/sh", Args: []string{"sh", "-c", script}, Env: []string{"PATH=" + os.Getenv("PATH")},
			Dir: h.dir, Grace: time.Minute,
		},
	}
}

func (h *harness) start(l *SlotClient, s *Spawn) {
	h.t.Helper()
	if err := l.Start(s); err != nil {
		h.t.Fatal(err)
	}
}

func (h *harness) wait(l *SlotClient) *Exit {
	h.t.Helper()
	e, err := l.Wait(nil)
	if err != nil {
		h.t.Fatal(err)
	}
	return e
}

func exists(path string) func() bool {
	return func() bool { _, err := os.Stat(path); return err == nil }
}

func TestRuns(t *testing.T) {
	t.Parallel()
	h := newHarness(t, 0)
	out := filepath.Join(h.dir, "out")
	if err := os.WriteFile(out, []byte("before\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	l := h.openSlot(0, 0)
	s := h.spawn("echo $$; exit 3")
	s.Stdout = out
	h.start(l, s)
	e := h.wait(l)
	if e.Outcome != volleyv1.Outcome_OUTCOME_FAILED || e.ExitCode != 3 || e.Seq != s.Seq || e.Duration <= 0 || time.Since(e.StartedAt) > patience {
		t.Errorf("%+v", e)
	}
	b, err := os.ReadFile(out)
	if lines := strings.Fields(string(b)); err != nil || len(lines) != 2 || lines[0] != "before" {
		t.Errorf("output %q, %v", b, err)
	}
	// One that cannot start, in the same slot, and one after it.
	s = h.spawn("")
	s.Spec.Path = "/nonexistent"
	h.start(l, s)
	if e := h.wait(l); e.Outcome != volleyv1.Outcome_OUTCOME_NOT_STARTED || e.Reason == "" {
		t.Errorf("%+v", e)
	}
	s = h.spawn("true")
	s.Stdout = filepath.Join(h.dir, "gone", "out")
	h.start(l, s)
	if e := h.wait(l); e.Outcome != volleyv1.Outcome_OUTCOME_NOT_STARTED || !strings.Contains(e.Reason, "gone") {
		t.Errorf("%+v", e)
	}
	// A supervisor that says nothing of images would run it on the node.
	s = h.spawn("true")
	s.Spec.Container = &runner.Container{Key: "1", Root: h.dir}
	if err := l.Start(s); !errors.Is(err, errNoImages) || h.c.Images().GetRefusal() == "" {
		t.Errorf("with a container: %v", err)
	}
	s = h.spawn("true")
	s.Spec.Env = append(s.Spec.Env, "LARGE="+strings.Repeat("x", 100_000))
	h.start(l, s)
	if e := h.wait(l); e.Outcome != volleyv1.Outcome_OUTCOME_UNSPECIFIED {
		t.Errorf("%+v", e)
	}
}

func TestStops(t *testing.T) {
	t.Parallel()
	h := newHarness(t, 0)
	l := h.openSlot(7, 0)
	for name, tt := range map[string]struct {
		early, kill bool
		exit        int
	}{
		"term":       {exit: 9},
		"kill":       {kill: true, exit: 137},
		"term early": {early: true, exit: 143},
		"kill early": {early: true, kill: true, exit: 137},
	} {
		ready := filepath.Join(h.dir, "ready")
		_ = os.Remove(ready)
		s := h.spawn("sleep 600")
		if !tt.early {
			s = h.spawn("trap 'exit 9' TERM; : > ready; while :; do sleep 0.01; done")
		}
		stop := func() {
			if err := h.c.Stop(7, s.Seq, tt.kill, name); err != nil {
				t.Fatal(err)
			}
		}
		if tt.early {
			stop()
			// The other connection has been read once a second agent's turn
			// comes; the order here is up to the kernel, and both are right.
		}
		h.start(l, s)
		if !tt.early {
			waittest.Until(t, "the task", exists(ready))
			stop()
		}
		if e := h.wait(l); e.Outcome != volleyv1.Outcome_OUTCOME_KILLED || e.ExitCode != tt.exit || e.Reason != name {
			t.Errorf("%s: %+v", name, e)
		}
	}
}

// TestSlotOfFormerAgent: a supervisor that has lost an agent, or ends, refuses its slots as one
// that has gone: nothing has begun, and the task is tried again.
func TestSlotOfFormerAgent(t *testing.T) {
	t.Parallel()
	h := newHarness(t, 0)
	former := &Client{dir: h.c.dir, welcome: &supervisorv1.Welcome{Version: maxVersion, Generation: h.c.welcome.GetGeneration() + 1}, done: make(chan struct{}), slots: map[*SlotClient]struct{}{}}
	if _, err := former.OpenSlot(0, 0); !errors.Is(err, ErrGone) {
		t.Errorf("a slot of another agent: %v", err)
	}
}

// TestOutlives: tasks go on without their agent, and the next one learns of all
// that was not acknowledged.
func TestOutlives(t *testing.T) {
	t.Parallel()
	h := newHarness(t, 0)
	h.openSlot(9, 0) // one that has nothing to run
	l0, l1, l2 := h.openSlot(0, 0), h.openSlot(1, 0), h.openSlot(2, 0)
	known := h.spawn("exit 1")
	h.start(l0, known)
	h.wait(l0)
	noted := h.spawn("exit 2")
	h.start(l0, noted)
	h.wait(l0)
	if err := errors.Join(h.c.Ack([]ExitAck{{0, known.Seq}}), h.c.SaveResult(0, noted.Seq, &supervisorv1.TaskResult{Reason: "note"})); err != nil {
		t.Fatal(err)
	}
	ends := h.spawn(": > begun1; while [ ! -e go1 ]; do sleep 0.01; done; exit 4")
	lasts := h.spawn(": > begun2; while [ ! -e go2 ]; do sleep 0.01; done; exit 5")
	h.start(l1, ends)
	h.start(l2, lasts)
	waittest.Until(t, "both", exists(filepath.Join(h.dir, "begun1")))
	waittest.Until(t, "both", exists(filepath.Join(h.dir, "begun2")))
	pid := h.c.PID()
	h.close()
	if _, err := l1.Wait(nil); !errors.Is(err, ErrGone) {
		t.Errorf("wait on a closed connection: %v", err)
	}
	touch(t, h.dir, "go1")

	var tasks map[uint64]Task
	waittest.Until(t, "the end of the first", func() bool {
		h.attach()
		tasks = map[uint64]Task{}
		for _, x := range h.c.Tasks() {
			tasks[x.Seq] = x
		}
		if tasks[ends.Seq].Exit != nil {
			return true
		}
		h.close()
		return false
	})
	if h.c.PID() != pid || h.c.Identity() != "n/1" || len(tasks) != 3 {
		t.Fatalf("process %d after %d, identity %q, tasks %+v", h.c.PID(), pid, h.c.Identity(), tasks)
	}
	if x := tasks[noted.Seq]; x.Slot != 0 || x.Exit.ExitCode != 2 || x.Result.GetReason() != "note" || x.Record.GetIndex() != noted.Seq {
		t.Errorf("%+v", x)
	}
	if x := tasks[ends.Seq]; x.Slot != 1 || x.Exit.ExitCode != 4 || x.Exit.Lost || x.Result != nil {
		t.Errorf("%+v", x)
	}
	if x := tasks[lasts.Seq]; x.Slot != 2 || x.Exit != nil {
		t.Errorf("%+v", x)
	}
	l := h.openSlot(2, lasts.Seq)
	touch(t, h.dir, "go2")
	if e := h.wait(l); e.ExitCode != 5 || e.Seq != lasts.Seq {
		t.Errorf("%+v", e)
	}
	s := h.spawn("exit 6")
	h.start(l, s)
	if e := h.wait(l); e.ExitCode != 6 {
		t.Errorf("%+v", e)
	}
	// Acknowledged, nothing is left.
	if err := h.c.Ack([]ExitAck{{0, noted.Seq}, {1, ends.Seq}, {2, s.Seq}}); err != nil {
		t.Fatal(err)
	}
	h.close()
	h.attach()
	if len(h.c.Tasks()) != 0 {
		t.Errorf("%+v", h.c.Tasks())
	}
}

func touch(t *testing.T, dir, name string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
		t.Fatal(err)
	}
}

// TestSpool: what ended without an agent is known to the next supervisor.
func TestSpool(t *testing.T) {
	t.Parallel()
	h := newHarness(t, brief)
	l := h.openSlot(3, 0)
	s := h.spawn(": > begun; while [ ! -e go ]; do sleep 0.01; done; exit 8")
	h.start(l, s)
	waittest.Until(t, "the task", exists(filepath.Join(h.dir, "begun")))
	h.close()
	touch(t, h.dir, "go")
	waittest.Until(t, "the end of the supervisor", func() bool {
		c, err := dial(h.dir) // which is no agent
		if err == nil {
			_ = c.Close()
		}
		return errors.Is(err, syscall.ECONNREFUSED)
	})
	h.launch(0)
	if tasks := h.c.Tasks(); len(tasks) != 1 || tasks[0].Seq != s.Seq || tasks[0].Exit == nil || tasks[0].Exit.ExitCode != 8 {
		t.Fatalf("%+v", tasks)
	}
	if err := h.c.Ack([]ExitAck{{3, s.Seq}}); err != nil {
		t.Fatal(err)
	}
	h.close()
	h.attach()
	if len(h.c.Tasks()) != 0 {
		t.Errorf("%+v", h.c.Tasks())
	}
}

// TestOrphans: without an agent tasks are stopped after a while, and told as
// lost.
func TestOrphans(t *testing.T) {
	t.Parallel()
	h := newHarness(t, 100*time.Millisecond)
	l := h.openSlot(0, 0)
	s := h.spawn(": > begun; sleep 600")
	h.start(l, s)
	waittest.Until(t, "the task", exists(filepath.Join(h.dir, "begun")))
	h.close()
	waittest.Until(t, "the end of the supervisor", func() bool {
		c, err := dial(h.dir) // which is no agent
		if err == nil {
			_ = c.Close()
		}
		return errors.Is(err, syscall.ECONNREFUSED)
	})
	h.launch(0)
	tasks := h.c.Tasks()
	if len(tasks) != 1 || tasks[0].Exit == nil || !tasks[0].Exit.Lost || tasks[0].Exit.Outcome != volleyv1.Outcome_OUTCOME_KILLED {
		t.Errorf("%+v", tasks)
	}
}

// TestKilled: the death of the supervisor is seen at once, and ends its tasks.
func TestKilled(t *testing.T) {
	t.Parallel()
	h := newHarness(t, 0)
	l := h.openSlot(0, 0)
	s := h.spawn("echo $$ > pid; exec sleep 600")
	h.start(l, s)
	var pid int
	waittest.Until(t, "the task", func() bool {
		b, _ := os.ReadFile(filepath.Join(h.dir, "pid"))
		pid, _ = strconv.Atoi(strings.TrimSpace(string(b)))
		return pid > 0
	})
	if err := syscall.Kill(h.c.PID(), syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	if _, err := l.Wait(nil); !errors.Is(err, ErrGone) {
		t.Errorf("%v", err)
	}
	<-h.c.Done()
	if err := l.Start(h.spawn("true")); err == nil {
		if _, err := l.Wait(nil); !errors.Is(err, ErrGone) {
			t.Errorf("%v", err)
		}
	}
	if _, err := Attach(t.Context(), h.dir); !errors.Is(err, ErrNotRunning) {
		t.Errorf("attach: %v", err)
	}
	waittest.Until(t, "the death of the task", func() bool { return syscall.Kill(pid, 0) != nil })
}

func TestVersions(t *testing.T) {
	t.Parallel()
	h := newHarness(t, 0)
	for _, v := range [][2]uint64{{0, minVersion - 1}, {maxVersion + 1, maxVersion + 3}} {
		_, err := attach(t.Context(), h.dir, &hello{min: v[0], max: v[1]})
		if !errors.Is(err, ErrVersion) || !strings.Contains(err.Error(), "drain the node") || !strings.Contains(err.Error(), strconv.Itoa(h.c.PID())) {
			t.Errorf("%v: %v", v, err)
		}
	}
	// The agent that was there is not disturbed.
	l := h.openSlot(0, 0)
	h.start(l, h.spawn("exit 1"))
	if e := h.wait(l); e.ExitCode != 1 {
		t.Errorf("%+v", e)
	}
	_, err := attach(t.Context(), h.dir, &hello{min: maxVersion, max: maxVersion, isSlot: true, generation: 99})
	if err == nil || !strings.Contains(err.Error(), "another agent") {
		t.Errorf("slot of an earlier agent: %v", err)
	}
}

func TestTimeoutIsPausedUntilTheAgentDetaches(t *testing.T) {
	t.Parallel()
	h := newHarness(t, time.Minute)
	l := h.openSlot(0, 0)
	h.start(l, h.spawn("exec sleep 1000"))
	if err := errors.Join(h.c.PauseTimeout(0, true), h.c.Stop(0, h.seq, true, "")); err != nil {
		t.Fatal(err)
	}
	h.wait(l) // the stop has arrived, and so has the pause
	run := func(script string) volleyv1.Outcome {
		s := h.spawn(script)
		s.Spec.Timeout = time.Millisecond
		h.start(l, s)
		return h.wait(l).Outcome
	}
	if got := run("sleep 0.1"); got != volleyv1.Outcome_OUTCOME_UNSPECIFIED {
		t.Errorf("during the pause: %v", got)
	}
	h.close()
	h.attach()
	l = h.openSlot(0, 0)
	if got := run("exec sleep 60"); got != volleyv1.Outcome_OUTCOME_TIMED_OUT {
		t.Errorf("after it: %v", got)
	}
}
