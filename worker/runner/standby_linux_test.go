// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/testing/waittest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// standbyVar marks the process in which TestStandby has the first thread free.
const standbyVar = "VOLLEY_TEST_STANDBY"

func init() {
	if os.Getenv(standbyVar) != "" {
		runtime.LockOSThread()
		KeepFirstThread()
	}
}

// standbyProgram leaves a standby, and runs the code in a variable.
const standbyProgram = `
import os, signal, socket
worker = socket.socket(fileno=0)
while not (between := os.fork()):
    if standby := os.fork():
        os.setpgid(standby, standby)
        worker.send(b"1")
        os._exit(0)
    os.dup2(0, 1)
    message, files, _, _ = socket.recv_fds(worker, 9999, 3)
    for number in range(3):
        os.dup2(files[number], number)
        os.close(files[number])
    os.environ.update(word.split("=", 1) for word in message.decode().split("\0")[1:] if "=" in word)
os.waitpid(between, 0)
exec(os.environ["VOLLEY_CODE"])
`

func TestStandby(t *testing.T) {
	t.Parallel()
	if os.Getenv(standbyVar) == "" {
		cmd := exec.Command("/proc/self/exe", "-test.run=^TestStandby$", "-test.timeout=8m")
		cmd.Env = append(os.Environ(), standbyVar+"=1")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}
	python, err := exec.Command("python3", "-c", "import sys; print(sys.executable, end='')").Output()
	if err != nil {
		t.Fatal(err)
	}
	for _, limits := range []Limits{{}, {MemoryBytes: 256 << 20}} {
		t.Run(fmt.Sprint("memory=", limits.MemoryBytes), func(t *testing.T) { testStandby(t, string(python), limits) })
	}
	t.Run("sampled", func(t *testing.T) { testSampledStandby(t, string(python)) })
}

// testSampledStandby: a task that was forked from an earlier one has the limit too.
func testSampledStandby(t *testing.T, python string) {
	standbyIdle = time.Hour
	slot := newRunner(t, Options{NoCgroups: true}).NewSlot()
	defer slot.Close()
	spec := Spec{Path: python, Args: []string{python, "-S", "-c", standbyProgram}, Dir: t.TempDir(), Limits: Limits{MemoryBytes: 64 << 20}, StandbyKey: "1"}
	spec.Env = []string{"VOLLEY_INDEX=1", "VOLLEY_CODE=pass"}
	slot.Run(&spec, nil)
	standby := slot.standby.pid
	pid := 0
	spec.Env = []string{"VOLLEY_INDEX=2", "VOLLEY_CODE=held = b'x' * (100 << 20); signal.pause()"}
	if res := slot.Run(&spec, func(task *Task) { pid = task.PID() }); res.Outcome != outOfMem || pid != standby {
		t.Errorf("process %d, where the standby was %d: %+v", pid, standby, res)
	}
}

func testStandby(t *testing.T, python string, limits Limits) {
	standbyIdle = time.Hour
	r := newRunner(t, Options{})
	slot := r.NewSlot()
	defer slot.Close()
	spec := Spec{Path: python, Args: []string{python, "-S", "-c", standbyProgram}, Dir: t.TempDir(), Limits: limits, StandbyKey: "1"}
	device, index, waiting := "GPU=0", 0, 0
	startCode := func(code string, wantForked bool) *Task {
		t.Helper()
		index++
		spec.Env = []string{device, "PATH=" + os.Getenv("PATH"), "VOLLEY_INDEX=" + strconv.Itoa(index), "VOLLEY_CODE=" + code}
		task, err := slot.Start(&spec)
		if err != nil {
			t.Fatal(err)
		}
		if (task.PID() == waiting) != wantForked || !wantForked && waiting != 0 && !gone(waiting) {
			t.Errorf("task %d has process %d, and the standby was %d; want forked: %t", index, task.PID(), waiting, wantForked)
		}
		return task
	}
	finish := func(task *Task, want volleyv1.Outcome) {
		t.Helper()
		if res := task.Wait(); res.Outcome != want || res.Stragglers {
			t.Errorf("task %d: %+v, want %v", index, res, want)
		}
		slot.standby.mu.Lock()
		defer slot.standby.mu.Unlock()
		waiting = slot.standby.pid
	}
	finish(startCode("pass", false), succeeded)
	finish(startCode("os._exit(3)", true), volleyv1.Outcome_OUTCOME_FAILED)

	// Its daemon has other variables than /proc shows for the task.
	task := startCode(`os.system("setsid sh -c 'echo $$ >daemon; exec sleep 1000' </dev/null &"); signal.pause()`, true)
	daemon := 0
	waittest.Until(t, "the daemon", func() bool {
		text, _ := os.ReadFile(filepath.Join(spec.Dir, "daemon"))
		daemon, _ = strconv.Atoi(strings.TrimSpace(string(text)))
		stat, _ := readStat(daemon)
		return stat.Parent == os.Getpid()
	})
	r.orphans.retryEnd()
	if gone(daemon) {
		t.Error("a sweep has killed the daemon of a running task")
	}
	task.Stop("enough")
	finish(task, volleyv1.Outcome_OUTCOME_KILLED)
	if !gone(daemon) {
		t.Error("the daemon has outlived its task")
	}
	finish(startCode("pass", true), succeeded)

	device = "GPU=1"
	finish(startCode("pass", false), succeeded)
	spec.StandbyKey = "2"
	finish(startCode("pass", false), succeeded)
	if waiting == 0 {
		t.Fatal("no standby waits")
	}
	_ = syscall.Kill(waiting, syscall.SIGKILL)
	waittest.Until(t, "the end of the standby", func() bool { return hasExited(waiting) })
	finish(startCode("pass", false), succeeded)

	standbyIdle, spec.Timeout = time.Millisecond, 100*time.Millisecond
	finish(startCode("signal.pause()", true), volleyv1.Outcome_OUTCOME_TIMED_OUT)
	waittest.Until(t, "the end of all children", func() bool {
		children, err := os.ReadFile(r.orphans.children.Name())
		return err == nil && len(children) == 0
	})
}
