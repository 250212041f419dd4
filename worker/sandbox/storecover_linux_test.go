// SPDX-License-Identifier: Apache-2.0

package sandbox

import (
	"fmt"
	"os"
	"testing"

	"github.com/volley-batch/volley/internal/sys/unixaccount"
	"github.com/volley-batch/volley/internal/testing/envtest"
	"github.com/volley-batch/volley/worker/runner"
)

//test:system
func TestTasksDoNotSeeTheStore(t *testing.T) {
	if os.Geteuid() != 0 {
		envtest.Missing(t, "a sandbox needs root")
	}
	const uid = 1_899_000_002
	for name, tt := range map[string]struct {
		parent, data string // the task needs the file data
		user         User
		account      *unixaccount.Account
	}{
		"the user of a slot":      {parent: "/run", data: "data"},
		"a bound account":         {parent: "/run", data: "data", account: &unixaccount.Account{Name: "ann", UID: uid, GID: uid, Home: "/nonexistent"}},
		"one user for all":        {parent: "/run", data: "data", user: User{First: uid, Last: uid, GID: uid}},
		"beside a file in /tmp":   {parent: "/tmp", data: "data"},
		"among the users' things": {parent: "/run", data: "store/data"},
	} {
		t.Run(name, func(t *testing.T) {
			lab, err := os.MkdirTemp(tt.parent, "volley-test-")
			must(t, err)
			t.Cleanup(func() { os.RemoveAll(lab) })
			must(t, os.Chmod(lab, 0o755))
			putFile(t, lab+"/store/files/early", "private\n", 0o644)
			putFile(t, lab+"/"+tt.data, "public\n", 0o644)
			must(t, os.Symlink("store", lab+"/link"))
			w := newWorker(t, tt.user, func(o *Options) {
				o.Store = lab + "/link"
				o.Private = []string{o.Work}
			})
			s := w.slot(t, 0)
			putFile(t, lab+"/store/blocks/late", "private\n", 0o644)

			c := w.image(t)
			c.Mounts = []runner.Mount{{Source: lab, Target: "/lab"}}
			task := shell(c, fmt.Sprintf("cd %s; cat %s */files/early */blocks/late /lab/*/files/early 2>/dev/null || true", lab, tt.data))
			task.program = "/bin/sh"
			task.shown = []string{lab}
			task.owner = runner.Owner{Account: tt.account, Dir: w.path("work", task.dir)}
			s.prints(t, task, "public")
			task.container = nil
			if privateDirOf(lab) == "" {
				task.shown = nil
			}
			s.prints(t, task, "public")

			if f, err := OpenForTask(&Options{Home: w.home, Store: lab + "/store"}, lab+"/link/files/early", ""); err == nil {
				f.Close()
				t.Error("the worker reads the store for a task")
			}
		})
	}
}
