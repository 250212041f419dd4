// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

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
		if code != 0 || !strings.Contains(errs, "umask 067 instead of") || !strings.Contains(errs, "at most 256 open files") {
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
	waittest.Until(t, "the end of the background process", func() bool { return !f.exists(".volley/endpoint.json") })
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
	events := folder{t: t, dir: u.dir, env: u.vars}.start("events", "--follow", "--jobs-only", "--state", "succeeded")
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
	waittest.Until(t, "the recall", func() bool { // it is refused while the host still has a worker
		_, _, code := u.run(nil, "recall")
		return code == 0
	})
	u.mustRun("run", "local.yaml", "--set", "name=back")
	awaitEvent("back")
	if n := strings.Count(events.log.String(), "SUCCEEDED"); n != 3 {
		t.Errorf("%d events, want 3:\n%s", n, events.log)
	}
}
