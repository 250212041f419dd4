// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// A process that has kept its first thread free runs the test below.
const orphansMode = "orphans"

func init() {
	if os.Getenv(helperVar) == orphansMode {
		runtime.LockOSThread()
	}
	helpers[orphansMode] = func() int {
		KeepFirstThread()
		wrong := make(chan string)
		go func() { wrong <- tryOrphans() }()
		if text := <-wrong; text != "" {
			fmt.Println(text)
			return 1
		}
		return 0
	}
}

// TestOrphans: what a task leaves running ends with it, however it has hidden, and what
// other tasks have started goes on.
func TestOrphans(t *testing.T) {
	t.Parallel()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(self)
	cmd.Env = append(os.Environ(), helperVar+"="+orphansMode)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

// TestTaskThatIsBeingStartedOwnsItsOrphans: its slot may learn its PID only after it has left one.
func TestTaskThatIsBeingStartedOwnsItsOrphans(t *testing.T) {
	t.Parallel()
	self, _ := readProcessInfo(os.Getpid())
	for name, c := range map[string]struct {
		after func(*orphans, *Task)
		want  []processInfo
	}{
		"starts": {func(o *orphans, task *Task) { task.pid = os.Getpid(); o.begin(task) }, []processInfo{self}},
		"fails":  {func(o *orphans, task *Task) { o.mu.Lock(); delete(o.tasks, task); o.mu.Unlock() }, nil},
		"hangs":  {func(*orphans, *Task) {}, []processInfo{{}}},
	} {
		synctest.Test(t, func(t *testing.T) {
			o, task := &orphans{tasks: map[*Task]int{}}, &Task{}
			o.begin(task)
			time.AfterFunc(orphanTime/2, func() { c.after(o, task) })
			if got := o.runningTasks(time.Now().Add(orphanTime)); !slices.Equal(got, c.want) || self.ownedBy(got) != (c.want != nil) {
				t.Errorf("the task %s: got %v, want %v", name, got, c.want)
			}
		})
	}
}

//test:system
func TestProcessNamesItsTaskDuringExec(t *testing.T) {
	t.Parallel()
	const script = `[ "$1" = 0 ] || exec sh -c "$0" "$0" $(($1 - 1)); read -r x`
	cmd := exec.Command("sh", "-c", script, script, "300")
	cmd.Env = append(os.Environ(), "VOLLEY_JOB_ID=1", "VOLLEY_INDEX=2", "VOLLEY_LEASE=3")
	if _, err := cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = cmd.Process.Kill(); _ = cmd.Wait() }()
	for range 2000 {
		if p, _ := readProcessInfo(cmd.Process.Pid); p.task != "1/2/3" {
			t.Fatalf("its task is %q, want 1/2/3", p.task)
		}
	}
}

func tryOrphans() string {
	r, err := New(Options{NoCgroups: true})
	if err != nil {
		return err.Error()
	}
	type task struct {
		in     *os.File // closed: the task goes on
		out    *bufio.Scanner
		result chan Result
	}
	run := func(index int, script string) *task {
		stdin, in, err := os.Pipe()
		if err != nil {
			panic(err)
		}
		out, stdout, err := os.Pipe()
		if err != nil {
			panic(err)
		}
		x := &task{in: in, out: bufio.NewScanner(out), result: make(chan Result, 1)}
		env := append(os.Environ(), "VOLLEY_JOB_ID=1", "VOLLEY_LEASE=1", "VOLLEY_INDEX="+strconv.Itoa(index))
		go func() {
			res := r.Run(&Spec{Path: "/bin/sh", Args: []string{"sh", "-c", script}, Env: env, Stdin: int(stdin.Fd()), Stdout: int(stdout.Fd())}, nil)
			_ = stdout.Close()
			x.result <- res
		}()
		return x
	}
	pid := func(x *task) int {
		x.out.Scan()
		n, err := strconv.Atoi(strings.TrimSpace(x.out.Text()))
		if err != nil {
			panic(err)
		}
		return n
	}
	const quiet = "</dev/null >/dev/null 2>&1"
	// It has a daemon that it needs until its end.
	long := run(0, "(setsid sh -c 'echo $$; exec sleep 1000 "+quiet+"' &); read -r x; exit 0")
	daemon := pid(long)
	for name, script := range map[string]string{
		"setsid":        "setsid sh -c 'echo $$; exec sleep 1000 " + quiet + "' & read -r x; exit 0",
		"double fork":   "(setsid sh -c '(echo $$; exec sleep 1000 " + quiet + ") &' &); read -r x; exit 0",
		"nohup":         "nohup setsid sh -c 'echo $$; exec sleep 1000 " + quiet + "' & read -r x; exit 0",
		"with children": "(setsid sh -c 'setsid sleep 1000 " + quiet + " & echo $!; wait' &); read -r x; exit 0",
	} {
		x := run(1, script)
		left := pid(x)
		_ = x.in.Close()
		if res := <-x.result; res.Outcome != succeeded || res.Stragglers {
			return fmt.Sprintf("%s: %+v", name, res)
		}
		if !gone(left) {
			return name + ": a process of an ended task lives"
		}
		if gone(daemon) {
			return name + ": a process of a running task was killed"
		}
	}
	// Without its environment it could be the long one's, and ends with that at the latest.
	x := run(2, "env -i setsid sh -c 'echo $$; exec sleep 1000 "+quiet+"' & read -r x")
	nameless := pid(x)
	_ = x.in.Close()
	<-x.result
	_ = long.in.Close()
	if res := <-long.result; res.Outcome != succeeded {
		return fmt.Sprintf("%+v", res)
	}
	tick, deadline := time.NewTicker(time.Millisecond), time.After(time.Minute)
	defer tick.Stop()
	for !gone(daemon) || !gone(nameless) {
		select {
		case <-tick.C:
		case <-deadline:
			return fmt.Sprintf("of tasks that have all ended, live: daemon %v, without environment %v", !gone(daemon), !gone(nameless))
		}
	}
	return ""
}
