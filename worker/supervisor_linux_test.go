// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/supervisor"
	"github.com/volley-batch/volley/worker/tasksocket"
)

// supervisedSite is a site whose processes a supervisor runs.
func supervisedSite(t *testing.T, n int64) *site {
	t.Helper()
	x := &site{t: t, c: newCoordinator(t), dir: t.TempDir(), led: newLedger(t)}
	x.start(n)
	return x
}

func (x *site) start(n int64) {
	x.t.Helper()
	x.r = x.c.start(Config{DataDir: x.dir, Capacity: cpus(n), Name: "node", Supervisor: []string{os.Args[0], asSupervisor}})
	x.s = x.c.welcomed()
}

// replace lets the agent go and starts another. A test that expects a task to be adopted first waits for
// a sign of its process, such as a file. The report of its start is not enough: that may come before
// the supervisor has read the request, which it discards once the agent has gone.
func (x *site) replace(n int64) {
	x.t.Helper()
	if !x.r.agent.Detach() {
		x.t.Fatal("the agent has no supervisor")
	}
	if err := x.r.wait(); err != nil {
		x.t.Fatal(err)
	}
	x.start(n)
	x.led.seq = 0 // of another epoch
}

// runAs is run for another job than 1.
func (x *site) runAs(job uint64, spec *volleyv1.JobSpec, n uint64) map[uint64]rowResult {
	x.t.Helper()
	x.lease++
	lease := x.lease
	x.s.send(&volleyv1.ConnectResponse{
		Jobs:   []*volleyv1.WorkerJob{jobOf(job, n, spec)},
		Grants: []*volleyv1.Grant{{LeaseId: lease, Job: job, Attempt: 1, Parallel: 8, Runs: []uint64{0, n}}},
	})
	x.s.collect(x.led, true, "results", func() bool { return x.led.finished(lease) == int(n) })
	return x.led.results[lease]
}

func TestSupervisedTasks(t *testing.T) {
	t.Parallel()
	x := supervisedSite(t, 4)
	rows := x.run(&volleyv1.JobSpec{Run: `echo out {index}; echo '{"y": {index}}' > results.json; exit {index}`, Metric: &volleyv1.Metric{Name: "y"}}, 4)
	for i := range uint64(4) {
		r := rows[i]
		want := volleyv1.Outcome_OUTCOME_FAILED
		if i == 0 {
			want = volleyv1.Outcome_OUTCOME_UNSPECIFIED
		}
		if r.outcome != want || r.exit != uint32(i) || r.metric != float64(i) || r.output != fmt.Sprintf(`{"y":%d}`, i) || r.reason != "" {
			t.Errorf("index %d: %+v", i, r)
		}
		if out, problem := x.log(&volleyv1.LogRequest{Index: i}); out != fmt.Sprintf("out %d\n", i) || problem != "" {
			t.Errorf("index %d: output %q %s", i, out, problem)
		}
	}
	if dirs := x.workDirs(); len(dirs) != 0 {
		t.Errorf("work directories are left: %v", dirs)
	}
	if rows := x.runAs(2, &volleyv1.JobSpec{Command: []string{"/nonexistent/program"}}, 1); rows[0].outcome != volleyv1.Outcome_OUTCOME_NOT_STARTED || rows[0].reason == "" {
		t.Errorf("%+v", rows[0])
	}
}

// TestAdoption: tasks outlive their agent. What ran is held by the next one,
// what ended between the two is reported by it, with its output and results,
// and nothing runs twice.
func TestAdoption(t *testing.T) {
	t.Parallel()
	x := supervisedSite(t, 3)
	spec := &volleyv1.JobSpec{
		Run: `echo begin {index}
echo {index} >> ` + x.dir + `/ran
while [ ! -e ` + x.dir + `/go{index} ]; do sleep 0.01; done
echo '{"v": {index}}' > results.json
echo end {index}
[ {index} != 1 ] || exit 5`,
	}
	lease := x.grant(spec, 1, 4) // one more than there are CPUs
	x.s.collect(x.led, true, "starts", func() bool { return size(x.led.started, lease) == 3 })
	for i := range 3 {
		awaitLines(t, filepath.Join(x.dir, "ran"), strconv.Itoa(i))
	}
	if !x.r.agent.Detach() {
		t.Fatal("the agent has no supervisor")
	}
	if err := x.r.wait(); err != nil {
		t.Fatal(err)
	}
	touchFile(t, filepath.Join(x.dir, "go0"))
	touchFile(t, filepath.Join(x.dir, "go1"))
	awaitEnded(t, x.dir, 2)
	x.start(3)
	x.led.seq = 0
	h := x.s.hello
	if len(h.GetHeld()) != 1 {
		t.Fatalf("held: %v", h.GetHeld())
	}
	if d := cmp.Diff([]uint64{2, 1}, h.GetHeld()[0].GetUnfinished()); d != "" {
		t.Errorf("unfinished: %s", d)
	}
	if d := cmp.Diff([]uint64{2, 1}, h.GetHeld()[0].GetRunning()); d != "" {
		t.Errorf("running: %s", d)
	}
	if d := cmp.Diff([]uint64{0, 2}, h.GetHeld()[0].GetFinished()); d != "" {
		t.Errorf("finished: %s", d)
	}
	touchFile(t, filepath.Join(x.dir, "go2"))
	x.s.collect(x.led, true, "results", func() bool { return x.led.finished(lease) == 3 })
	for i, r := range x.led.results[lease] {
		want := rowResult{start: r.start, duration: r.duration, output: fmt.Sprintf(`{"v":%d}`, i)}
		if i == 1 {
			want.outcome, want.exit = volleyv1.Outcome_OUTCOME_FAILED, 5
		}
		if d := cmp.Diff(want, r, cmp.AllowUnexported(rowResult{})); d != "" {
			t.Errorf("index %d: %s", i, d)
		}
		if out, problem := x.log(&volleyv1.LogRequest{Index: i}); out != fmt.Sprintf("begin %d\nend %d\n", i, i) || problem != "" {
			t.Errorf("index %d: output %q %s", i, out, problem)
		}
	}
	b, err := os.ReadFile(filepath.Join(x.dir, "ran"))
	if n := len(strings.Fields(string(b))); err != nil || n != 3 {
		t.Errorf("%d executions, want 3: %q %v", n, b, err)
	}
	// The slots that waited for them, and those that are new, go on.
	if rows := x.runAs(2, &volleyv1.JobSpec{Run: "echo {index}"}, 20); len(rows) != 20 {
		t.Errorf("%d results", len(rows))
	}
}

func awaitLines(t *testing.T, path, line string) {
	t.Helper()
	poll(t, path+" with "+line, func() bool {
		b, _ := os.ReadFile(path)
		return strings.Contains("\n"+string(b), "\n"+line+"\n")
	})
}

// awaitEnded waits until the supervisor, which has no agent, has noted so many
// ends.
func awaitEnded(t *testing.T, dir string, n int) {
	t.Helper()
	poll(t, "the ends of tasks", func() bool {
		c, err := supervisor.Attach(t.Context(), filepath.Join(dir, "supervisor"))
		if err != nil {
			t.Fatal(err)
		}
		ended := 0
		for _, x := range c.Tasks() {
			if x.Exit != nil {
				ended++
			}
		}
		_ = c.Close()
		return ended == n
	})
}

// TestSocketOfAdopted: what a task says on its socket before and after its agent
// is replaced comes together.
func TestSocketOfAdopted(t *testing.T) {
	t.Parallel()
	x := supervisedSite(t, 1)
	program := filepath.Join(x.dir, "say.sh")
	// The shell has no unix sockets; the test speaks for it.
	if err := os.WriteFile(program, []byte("echo $VOLLEY_SOCKET > "+x.dir+"/socket.new; mv "+x.dir+"/socket.new "+x.dir+"/socket; while [ ! -e "+x.dir+"/go ]; do sleep 0.01; done\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	lease := x.grant(&volleyv1.JobSpec{Command: []string{"/bin/sh", program}, Metric: &volleyv1.Metric{Name: "loss"}}, 1, 1)
	awaitFile(t, filepath.Join(x.dir, "socket"))
	b, err := os.ReadFile(filepath.Join(x.dir, "socket"))
	if err != nil {
		t.Fatal(err)
	}
	path := strings.TrimSpace(string(b))
	say(t, path, `{"metrics": {"loss": 3}}`)
	poll(t, "the line", func() bool { b, _ := os.ReadFile(path + tasksocket.LinesSuffix); return len(b) > 0 })
	x.replace(1)
	say(t, path, `{"result": {"a": 1}}`)
	poll(t, "the line", func() bool {
		b, _ := os.ReadFile(path + tasksocket.LinesSuffix)
		return strings.Contains(string(b), `"a"`)
	})
	x.replace(1)
	touchFile(t, filepath.Join(x.dir, "go"))
	x.s.collect(x.led, true, "the result", func() bool { return x.led.finished(lease) == 1 })
	if r := x.led.results[lease][0]; r.metric != 3 || r.output != `{"metrics":{"loss":3},"a":1}` {
		t.Errorf("%+v", r)
	}
}

// say tries again while nobody listens: between two agents, and until the slot of
// the task has begun in the new one.
func say(t *testing.T, path, line string) {
	t.Helper()
	fd := -1
	poll(t, "somebody who listens at "+path, func() bool {
		var err error
		if fd, err = syscall.Socket(syscall.AF_UNIX, syscall.SOCK_STREAM, 0); err != nil {
			t.Fatal(err)
		}
		if err = syscall.Connect(fd, &syscall.SockaddrUnix{Name: path}); err == nil {
			return true
		}
		_ = syscall.Close(fd) // it is of no use
		if err != syscall.ECONNREFUSED {
			t.Fatal(err)
		}
		return false
	})
	defer func() { _ = syscall.Close(fd) }()
	if _, err := syscall.Write(fd, []byte(line+"\n")); err != nil {
		t.Fatal(err)
	}
}

// TestSupervisorKilled: its tasks are told as preempted, all of their processes
// are gone before another supervisor runs anything, and work goes on.
func TestSupervisorKilled(t *testing.T) {
	t.Parallel()
	x := supervisedSite(t, 2)
	lease := x.grant(&volleyv1.JobSpec{Run: "setsid sleep 600 & echo $! > " + x.dir + "/pid{index}.new; mv " + x.dir + "/pid{index}.new " + x.dir + "/pid{index}; wait"}, 1, 2)
	var pids []int
	for i := range 2 {
		path := filepath.Join(x.dir, "pid"+strconv.Itoa(i))
		awaitFile(t, path)
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		pid, err := strconv.Atoi(strings.TrimSpace(string(b)))
		if err != nil {
			t.Fatal(err)
		}
		pids = append(pids, pid)
	}
	first := x.r.agent.procs.Supervisor.Client().PID()
	if err := syscall.Kill(first, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	x.s.collect(x.led, true, "preemptions", func() bool { return size(x.led.preempt, lease) == 2 })
	if rows := x.runAs(2, &volleyv1.JobSpec{Run: "echo {index}"}, 8); len(rows) != 8 {
		t.Errorf("%d results", len(rows))
	}
	for _, pid := range pids {
		if livesAsTask(pid) {
			t.Errorf("process %d of a killed supervisor lives", pid)
		}
	}
	if x.r.agent.procs.Supervisor.Client().PID() == first {
		t.Error("it is the same supervisor")
	}
}

// TestSupervisedStop: a clean end leaves nothing.
func TestSupervisedStop(t *testing.T) {
	t.Parallel()
	x := supervisedSite(t, 1)
	lease := x.grant(&volleyv1.JobSpec{Run: ": > " + x.dir + "/begun; sleep 600"}, 1, 1)
	awaitFile(t, filepath.Join(x.dir, "begun"))
	pid := x.r.agent.procs.Supervisor.Client().PID()
	x.r.cancel()
	x.s.collect(x.led, true, "the preemption", func() bool { return size(x.led.preempt, lease) == 1 })
	x.c.relax()
	if err := x.r.wait(); err != nil {
		t.Fatal(err)
	}
	if syscall.Kill(pid, 0) == nil {
		t.Error("the supervisor is still there")
	}
	if _, err := os.Stat(filepath.Join(x.dir, "running")); err == nil {
		t.Error("a clean end leaves the note of an unclean one")
	}
}

// TestAdoptionKeepsDirectory: the working directory of a task that is adopted was
// that of the one before it in its slot, and stays where it is.
func TestAdoptionKeepsDirectory(t *testing.T) {
	t.Parallel()
	x := supervisedSite(t, 1)
	const tasks, lease = 20, 1 // the last one waits
	x.s.send(&volleyv1.ConnectResponse{
		Jobs: []*volleyv1.WorkerJob{jobOf(1, tasks, &volleyv1.JobSpec{
			Run: `[ {index} = 19 ] || exit 0; echo $$ > ` + x.dir + `/began; while [ ! -e ` + x.dir + `/go ]; do sleep 0.01; done; cd "$PWD" && echo kept > file`,
		})},
		Grants: []*volleyv1.Grant{grantOf(lease, 1, 0, tasks)},
	})
	x.s.collect(x.led, true, "the others", func() bool {
		s := x.led.started[lease]
		return x.led.finished(lease) == tasks-1 && s != nil && s.Contains(tasks-1)
	})
	poll(t, "the last", func() bool { _, err := os.Stat(filepath.Join(x.dir, "began")); return err == nil })
	poll(t, "all answers", func() bool { return x.r.agent.Pending() == 0 }) // what is repeated is not this test's
	x.replace(1)
	touchFile(t, filepath.Join(x.dir, "go"))
	x.s.collect(x.led, true, "the end", func() bool { return x.led.finished(lease) == tasks })
	if r := x.led.results[lease][tasks-1]; r.outcome != 0 || r.exit != 0 {
		out, _ := x.log(&volleyv1.LogRequest{Index: tasks - 1, Stream: volleyv1.LogStream_LOG_STREAM_STDERR})
		t.Errorf("%+v: %s", r, out)
	}
}
