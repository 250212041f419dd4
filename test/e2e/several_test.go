// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/testing/waittest"
)

// start starts a command in the folder; it is killed with the test at last.
func (f folder) start(args ...string) *process {
	f.t.Helper()
	p := &process{cmd: exec.Command(volley, args...), log: new(logBuffer), done: make(chan struct{})}
	p.cmd.Dir = f.dir
	p.cmd.Env = append(append(os.Environ(), "XDG_CONFIG_HOME="+filepath.Join(f.dir, "config")), f.env...)
	p.cmd.Stdout, p.cmd.Stderr = p.log, p.log
	if err := p.cmd.Start(); err != nil {
		f.t.Fatal(err)
	}
	go func() {
		_ = p.cmd.Wait()
		close(p.done)
	}()
	f.t.Cleanup(p.kill)
	return p
}

// wait waits for the end of a command.
func (p *process) wait(t *testing.T) (code int) {
	t.Helper()
	select {
	case <-p.done:
		return p.cmd.ProcessState.ExitCode()
	case <-time.After(5 * time.Minute):
		t.Fatalf("still there after five minutes:\n%s", p.log)
		return 0
	}
}

func (p *process) signal(t *testing.T, s os.Signal) {
	t.Helper()
	if err := p.cmd.Process.Signal(s); err != nil {
		t.Fatal(err)
	}
}

// tally counts what tasks have appended to a file.
func (f folder) tally(name string) map[string]int {
	b, _ := os.ReadFile(filepath.Join(f.dir, name))
	n := map[string]int{}
	for line := range bytes.Lines(b) {
		n[strings.TrimSpace(string(line))]++
	}
	return n
}

func (f folder) exists(name string) bool {
	_, err := os.Stat(filepath.Join(f.dir, name))
	return err == nil
}

// left waits until no process works in the folder: the last one may go on in the background.
func (f folder) left(t *testing.T) {
	t.Helper()
	waittest.Until(t, "end of the last process", func() bool {
		return !f.hasBackgroundProcess() && !f.exists(".volley/endpoint.json") && !f.exists(".volley/worker/running")
	})
}

// hasBackgroundProcess reports whether a background process of the folder is alive. The folder's
// files do not show one that still waits for the handover. It is false without /proc.
func (f folder) hasBackgroundProcess() bool {
	arguments := []byte("\x00background\x00--dir\x00" + filepath.Join(f.dir, ".volley") + "\x00")
	files, _ := filepath.Glob("/proc/[0-9]*/cmdline") // the pattern is valid
	return slices.ContainsFunc(files, func(file string) bool {
		b, err := os.ReadFile(file)
		return err == nil && bytes.Contains(b, arguments)
	})
}

// TestSixAtOnce: jobs that are run in one directory at once all succeed, and
// every task of every job runs once, whoever leaves first.
func TestSixAtOnce(t *testing.T) {
	t.Parallel()
	const rounds, commands, tasks = 3, 6, 12
	for range rounds {
		f := newFolder(t)
		var all []*process
		for k := range commands {
			f.write(fmt.Sprintf("%d.yaml", k), fmt.Sprintf(`name: job-%d
array: %d
workdir: .
resources: {cpu: 0.25}
run: |
  echo %d.$VOLLEY_INDEX >> ran
  sleep 0.0%d
`, k, tasks, k, 2*k))
			all = append(all, f.start("run", fmt.Sprintf("%d.yaml", k)))
		}
		for k, p := range all {
			if code := p.wait(t); code != 0 {
				t.Errorf("job %d: exit %d\n%s", k, code, p.log)
			}
		}
		ran := f.tally("ran")
		for k := range commands {
			for i := range tasks {
				if n := ran[fmt.Sprintf("%d.%d", k, i)]; n != 1 {
					t.Errorf("task %d of job %d ran %d times", i, k, n)
				}
			}
		}
		f.left(t)
	}
}

// TestOwnerLeaves: the command that runs the tasks of others returns when its own job has ended,
// or is interrupted. The tasks of the others run on, also of a job that no command follows, and
// nothing is left in the end.
func TestOwnerLeaves(t *testing.T) {
	t.Parallel()
	for _, interrupt := range []bool{false, true} {
		t.Run(fmt.Sprintf("interrupt=%v", interrupt), func(t *testing.T) {
			t.Parallel()
			f := newFolder(t)
			f.write("short.yaml", "name: short\nworkdir: .\nresources: {cpu: 0.1}\nrun: until test -e short.go; do sleep 0.2; done\n")
			for _, name := range []string{"long", "lone"} {
				f.write(name+".yaml", fmt.Sprintf("name: %[1]s\nworkdir: .\nresources: {cpu: 0.1}\nrun: echo ran >> %[1]s.ran; until test -e long.go; do sleep 0.2; done\n", name))
			}
			short := f.start("run", "short.yaml", "-o", "json")
			waittest.Until(t, "owner", func() bool { return f.exists(".volley/endpoint.json") })
			long := f.start("run", "long.yaml")
			if out, errs, code := f.volley("submit", "lone.yaml"); code != 0 {
				t.Fatalf("submit: exit %d, %q, %q", code, out, errs)
			}
			waittest.Until(t, "tasks of others", func() bool { return f.exists("long.ran") && f.exists("lone.ran") })
			want := 0
			if interrupt {
				short.signal(t, os.Interrupt)
				want = 130
			} else {
				f.write("short.go", "")
			}
			if code := short.wait(t); code != want || !strings.Contains(short.log.String(), "continues in the background") {
				t.Errorf("exit %d\n%s", code, short.log)
			}
			f.write("long.go", "")
			if code := long.wait(t); code != 0 {
				t.Errorf("exit %d\n%s", code, long.log)
			}
			if out, errs, code := f.volley("wait", "lone"); code != 0 {
				t.Errorf("wait: exit %d, %q, %q", code, out, errs)
			}
			for _, name := range []string{"long.ran", "lone.ran"} {
				if n := f.tally(name)["ran"]; n != 1 {
					t.Errorf("%s: the task ran %d times", name, n)
				}
			}
			f.left(t)
		})
	}
}

// TestHangUp: a terminal that closes stops a run cleanly, also when it says so
// twice; under nohup it does not.
func TestHangUp(t *testing.T) {
	t.Parallel()
	f := newFolder(t)
	f.write("job.yaml", "name: job\nworkdir: .\nrun: trap 'echo > stopped; exit 1' TERM; echo > started; until test -e go; do sleep 0.2; done\n")
	p := f.start("run", "job.yaml")
	waittest.Until(t, "task", func() bool { return f.exists("started") })
	p.signal(t, syscall.SIGHUP)
	_ = p.cmd.Process.Signal(syscall.SIGHUP) // it may have ended
	if code := p.wait(t); code != 130 || !f.exists("stopped") {
		t.Errorf("exit %d, the task was asked to stop: %v\n%s", code, f.exists("stopped"), p.log)
	}
	if err := os.Remove(filepath.Join(f.dir, "started")); err != nil {
		t.Fatal(err)
	}
	p = &process{cmd: exec.Command("nohup", volley, "run", "job.yaml"), log: new(logBuffer), done: make(chan struct{})}
	p.cmd.Dir, p.cmd.Stdout, p.cmd.Stderr = f.dir, p.log, p.log
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		_ = p.cmd.Wait()
		close(p.done)
	}()
	t.Cleanup(p.kill)
	waittest.Until(t, "task", func() bool { return f.exists("started") })
	p.signal(t, syscall.SIGHUP)
	f.write("go", "")
	if code := p.wait(t); code != 0 {
		t.Errorf("under nohup: exit %d\n%s", code, p.log)
	}
}

// TestKilledRunRepeatsNothing: after kill -9 the next run takes over all that
// had finished, also what the coordinator had not recorded yet.
func TestKilledRunRepeatsNothing(t *testing.T) {
	t.Parallel()
	tasks, rounds := 40, sized(2, 4)
	// A worker may be killed between the end of a task and the record of it,
	// which takes some milliseconds: the last tasks are left out.
	const last = 6
	for round := range rounds {
		t.Run(fmt.Sprint(round), func(t *testing.T) {
			t.Parallel()
			f := newFolder(t)
			f.write("job.yaml", fmt.Sprintf("name: job\narray: %d\nconcurrency: 1\nworkdir: .\nrun: echo $VOLLEY_INDEX >> ran; sleep 0.03\n", tasks))
			p := f.start("run", "job.yaml")
			waittest.Until(t, "tasks", func() bool { return len(f.tally("ran")) > 2*last+3*round })
			p.kill()
			began := len(f.tally("ran"))
			out, errs, code := f.volley("run", "job.yaml")
			if code != 0 {
				t.Fatalf("exit %d\n%s%s", code, out, errs)
			}
			ran := f.tally("ran")
			for i := range tasks {
				n := ran[fmt.Sprint(i)]
				if n == 0 || i < began-last && n != 1 {
					t.Errorf("task %d of %d that had begun ran %d times\n%s", i, began, n, out)
				}
			}
		})
	}
}

// TestSameFileTwice: the second command follows the job of the first, also when
// both begin at once; --fresh does the work again.
func TestSameFileTwice(t *testing.T) {
	t.Parallel()
	f := newFolder(t)
	f.write("job.yaml", "name: job\narray: 8\nworkdir: .\nresources: {cpu: 0.1}\nrun: echo $VOLLEY_INDEX >> ran; until test -e go; do sleep 0.2; done\n")
	both := []*process{f.start("run", "job.yaml"), f.start("run", "job.yaml")}
	const follows = "job 1 of the same name is already doing this work: following it"
	waittest.Until(t, "follower", func() bool {
		return strings.Contains(both[0].log.String(), follows) != strings.Contains(both[1].log.String(), follows)
	})
	out, errs, code := f.volley("run", "--dry-run", "job.yaml")
	if code != 0 || !strings.Contains(out, "8 tasks: 8 being done by job 1\n") {
		t.Errorf("dry run: exit %d, %q, %q", code, out, errs)
	}
	// Who follows may leave; the job is not its own.
	third := f.start("run", "job.yaml")
	waittest.Until(t, "third", func() bool { return strings.Contains(third.log.String(), follows) })
	third.signal(t, os.Interrupt)
	if code := third.wait(t); code != 130 || !strings.Contains(third.log.String(), "job 1 belongs to another command and was not terminated") {
		t.Errorf("exit %d\n%s", code, third.log)
	}
	f.write("go", "")
	for _, p := range both {
		if code := p.wait(t); code != 0 {
			t.Errorf("exit %d\n%s", code, p.log)
		}
	}
	for i := range 8 {
		if n := f.tally("ran")[fmt.Sprint(i)]; n != 1 {
			t.Errorf("task %d ran %d times", i, n)
		}
	}
	if out, errs, code = f.volley("run", "--fresh", "job.yaml", "-o", "name"); code != 0 || out != "2\n" {
		t.Errorf("fresh: exit %d, %q, %q", code, out, errs)
	}
}

// TestWaitOutlivesTheOwner: who waits for a task that has not begun
// goes on with the next process that runs the tasks, and its output is there.
func TestWaitOutlivesTheOwner(t *testing.T) {
	t.Parallel()
	f := newFolder(t)
	f.write("first.yaml", "name: first\nworkdir: .\nrun: echo > started; sleep 600\n")
	f.write("second.yaml", "name: second\nrun: echo hello\n")
	owner := f.start("run", "first.yaml", "--jobs", "1")
	waittest.Until(t, "task", func() bool { return f.exists("started") })
	guest := f.start("run", "second.yaml")
	waittest.Until(t, "second job", func() bool {
		out, _, code := f.volley("ls", "-o", "name")
		return code == 0 && strings.Contains(out, "2\n")
	})
	waited := f.start("wait", "2", "-o", "name")
	owner.signal(t, syscall.SIGTERM)
	if code := owner.wait(t); code != 130 {
		t.Errorf("owner: exit %d\n%s", code, owner.log)
	}
	for name, p := range map[string]*process{"guest": guest, "wait": waited} {
		if code := p.wait(t); code != 0 {
			t.Errorf("%s: exit %d\n%s", name, code, p.log)
		}
	}
	if out, errs, code := f.volley("logs", "2"); out != "hello\n" || code != 0 {
		t.Errorf("logs: exit %d, %q, %q", code, out, errs)
	}
}

// TestKilledRunGoesOn: after kill -9 the tasks of the next run begin where those of the
// killed one had saved last, with --fresh they begin anew.
func TestKilledRunGoesOn(t *testing.T) {
	t.Parallel()
	f := newFolder(t)
	n := sized(20, 40)
	f.write("job.yaml", fmt.Sprintf(`name: job
array: 2
resources: {cpu: 0.1}
run: |
  cd "$VOLLEY_CHECKPOINT_DIR"
  n=$(cat n 2>/dev/null || echo 0)
  echo "$VOLLEY_INDEX begins at $n" >> %[1]s/begun
  while [ $n -lt %[2]d ]; do
    n=$((n+1)); echo $n > n
    %[3]s checkpoint commit && echo "$VOLLEY_INDEX" >> %[1]s/steps
    sleep 0.05
  done
checkpoint: {every: 1h}
`, f.dir, n, volley))
	p := f.start("run", "job.yaml")
	waittest.Until(t, "steps", func() bool { s := f.tally("steps"); return s["0"] > 5 && s["1"] > 5 })
	p.kill()
	saved := f.tally("steps")
	if out, errs, code := f.volley("run", "job.yaml"); code != 0 {
		t.Fatalf("exit %d\n%s%s", code, out, errs)
	}
	begins := func() (at [2][]int) {
		for line := range f.tally("begun") {
			var i, from int
			if _, err := fmt.Sscanf(line, "%d begins at %d", &i, &from); err != nil {
				t.Fatal(err)
			}
			at[i] = append(at[i], from)
		}
		return at
	}
	for i, at := range begins() {
		// The word of the last step may have been on its way, and a task outlives its run by
		// some steps.
		if last := saved[fmt.Sprint(i)]; slices.Max(at) < last {
			t.Errorf("task %d had saved %d steps, and its attempts began at %v", i, last, at)
		}
	}
	if err := os.Remove(filepath.Join(f.dir, "begun")); err != nil {
		t.Fatal(err)
	}
	if out, errs, code := f.volley("run", "--fresh", "job.yaml"); code != 0 {
		t.Fatalf("exit %d\n%s%s", code, out, errs)
	}
	for i, at := range begins() {
		if !slices.Equal(at, []int{0}) {
			t.Errorf("fresh task %d began at %v", i, at)
		}
	}
}
