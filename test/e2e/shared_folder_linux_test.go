// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/testing/hoststest"
	"github.com/volley-batch/volley/internal/testing/waittest"
)

// TestInheritedSettingsAreNamed: a command whose tasks another one starts says what they get from that one.
func TestInheritedSettingsAreNamed(t *testing.T) {
	t.Parallel()
	f := newFolder(t)
	f.write("first.yaml", "workdir: .\nresources: {cpu: 0.1}\nrun: touch began; until test -e go; do sleep 0.2; done\n")
	f.write("second.yaml", "resources: {cpu: 0.1}\nrun: umask\n")
	first := exec.Command("sh", "-c", `umask 067; ulimit -n 256; exec "$0" run first.yaml`, volley)
	first.Dir = f.dir
	first.Env = append(os.Environ(), "XDG_CONFIG_HOME="+filepath.Join(f.dir, "config"))
	if err := first.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = first.Process.Kill() }()
	waittest.File(t, filepath.Join(f.dir, "began"))
	for _, args := range [][]string{{"run", "second.yaml", "--logs"}, {"submit", "first.yaml", "--set", "name=third"}} {
		_, errs, code := f.volley(args...)
		if code != 0 || !strings.Contains(errs, "umask 067 instead of") || !strings.Contains(errs, "`ulimit -n 256`") {
			t.Errorf("%v: exit %d\n%s", args, code, errs)
		}
	}
	f.write("go", "")
	if _, errs, code := f.volley("wait", "third"); code != 0 {
		t.Errorf("wait: exit %d\n%s", code, errs)
	}
	if err := first.Wait(); err != nil {
		t.Error(err)
	}
	f.left(t)
	if _, errs, code := f.volley("run", "second.yaml", "--fresh"); code != 0 || strings.Contains(errs, "instead of") {
		t.Errorf("alone: exit %d\n%s", code, errs)
	}
}

// TestCommandFollowsTheStateToAHost: an owner that only watches gives the folder up for a move, and goes on at the host
// and after the recall.
func TestCommandFollowsTheStateToAHost(t *testing.T) {
	t.Parallel()
	lab := hoststest.New(t)
	gpu1 := lab.AddHost("gpu1")
	gpu1.Install(volley)
	u := newLaptopUser(t, lab)
	u.mustRun("run", "local.yaml")
	laptop := folder{t: t, dir: u.dir, env: u.vars}
	events := laptop.start("events", "--follow", "--jobs-only", "--state", "succeeded")
	awaitEvent := func(name string) {
		waittest.Until(t, "the event of "+name, func() bool {
			select {
			case <-events.done:
				t.Fatalf("it has exited:\n%s", events.log)
			default:
			}
			return strings.Contains(events.log.String(), name)
		})
	}
	awaitEvent("local")
	u.mustRun("submit", "local.yaml", "--set", "name=away", "--on", "ssh:gpu1 --binary volley"+detachedFlags)
	awaitEvent("away")

	// While a job keeps the state on the host, local runs share this machine's worker.
	u.mustRun("submit", u.write("busy.yaml", "run: exec sleep 3600\n"), "--on", "ssh:gpu1 --binary volley"+detachedFlags)
	var runs []*process
	for _, name := range []string{"a", "b", "c"} {
		runs = append(runs, laptop.start("run", "local.yaml", "--set", "name="+name))
	}
	for _, run := range runs {
		if code := run.wait(t); code != 0 {
			t.Errorf("exit %d\n%s", code, run.log)
		}
	}
	u.mustRun("cancel", "busy", "--terminate")
	waittest.Until(t, "the recall", func() bool { // it is refused while the host still has a worker
		_, _, code := u.run(nil, "recall")
		return code == 0
	})
	u.mustRun("run", "local.yaml", "--set", "name=back")
	awaitEvent("back")
	if n := strings.Count(events.log.String(), "SUCCEEDED"); n != 6 {
		t.Errorf("%d events, want 6:\n%s", n, events.log)
	}
}

// TestCommandInATaskLeavesTheWorkerToOthers: a worker in that command would end with the task, and leave other jobs without one.
func TestCommandInATaskLeavesTheWorkerToOthers(t *testing.T) {
	t.Parallel()
	f := newFolder(t)
	for _, name := range []string{"first", "inner", "other"} {
		f.write(name+".yaml", fmt.Sprintf("workdir: .\nresources: {cpu: 0.1}\nrun: touch %[1]s.began; until test -e %[1]s.go; do sleep 0.2; done; touch %[1]s.done\n", name))
	}
	f.write("outer.yaml", "workdir: .\nresources: {cpu: 0.1}\nrun: "+volley+" run inner.yaml && touch outer.done\n")
	first := f.start("run", "first.yaml")
	waittest.File(t, filepath.Join(f.dir, "first.began"))
	if _, errs, code := f.volley("submit", "outer.yaml", "other.yaml"); code != 0 {
		t.Fatalf("submit: exit %d\n%s", code, errs)
	}
	waittest.Until(t, "all tasks", func() bool { return f.exists("inner.began") && f.exists("other.began") })
	f.write("first.go", "")
	first.wait(t)
	waittest.Until(t, "the background process", func() bool {
		return strings.Contains(fmt.Sprint(f.tally(".volley/background.log")), "resuming the jobs")
	})
	f.write("inner.go", "")
	waittest.File(t, filepath.Join(f.dir, "outer.done"))
	f.write("other.go", "")
	waittest.File(t, filepath.Join(f.dir, "other.done"))
	f.left(t)
}

// TestBackgroundProcessHoldsNoFileOfItsCaller: a cron job's lock is free when its `volley submit` has returned.
func TestBackgroundProcessHoldsNoFileOfItsCaller(t *testing.T) {
	t.Parallel()
	f := newFolder(t)
	f.write("flow.yaml", "steps:\n  a: {after: event.go, run: 'true'}\n")
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	submit := waittest.Command(t, volley, "submit", "flow.yaml")
	submit.Dir = f.dir
	submit.ExtraFiles = []*os.File{writer}
	if err := errors.Join(submit.Run(), writer.Close(), reader.SetReadDeadline(time.Now().Add(waittest.Patience))); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadAll(reader); err != nil {
		t.Errorf("the pipe is still open: %v", err)
	}
	f.volley("event", "send", "flow", "go")
	if _, errs, code := f.volley("wait", "flow"); code != 0 {
		t.Errorf("wait: exit %d\n%s", code, errs)
	}
	f.left(t)
}
