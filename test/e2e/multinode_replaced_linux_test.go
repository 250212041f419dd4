// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/volley-batch/volley/internal/testing/waittest"
)

// TestRemoteShellReplaced replaces the worker of the other node while a rank runs
// something there, and then kills the rank's own: either is the end of the attempt at
// once, and not charged. The job may fail at no attempt.
func TestRemoteShellReplaced(t *testing.T) {
	t.Parallel()
	g := newRankNodes(t, 2)
	shared := multiNodeShare + "/shared/"
	up := g.file("up.sh", "#!/bin/sh\nhostname > "+shared+"new; mv "+shared+"new "+shared+"up.$1\nexec sleep 1000\n")
	job := g.file("replaced.yaml", `
name: replaced
multiNode: {nodes: 2, groups: [{nodes: "1", hostOnly: true}]}
resources: {cpu: 2}
run: |
  case $VOLLEY_ATTEMPT in
  1|2) $OMPI_MCA_plm_rsh_agent job$VOLLEY_JOB_ID-node1 `+up+` $VOLLEY_ATTEMPT ;;
  *) echo well on $($OMPI_MCA_plm_rsh_agent job$VOLLEY_JOB_ID-node1 hostname) ;;
  esac
`)
	g.must("c", "submit", job)
	// far is the worker on which the program of an attempt runs.
	far := func(attempt string) string {
		var host []byte
		waittest.Until(t, "program of attempt "+attempt, func() (ok bool) {
			var err error
			host, err = os.ReadFile(filepath.Join(g.dir, "shared", "up."+attempt))
			return err == nil
		})
		return strings.TrimSpace(string(host))
	}
	other := map[string]string{"w1": "w2", "w2": "w1"}
	first := far("1")
	must(t, g.all[first].Signal(g.pids[first], syscall.SIGHUP))
	second := other[far("2")]
	must(t, g.all[second].Signal(g.pids[second], syscall.SIGKILL))
	if _, err := g.all[second].Wait(g.pids[second]); err != nil {
		t.Fatal(err)
	}
	g.worker(second)
	if out, code := g.run("c", "wait", "1"); code != 0 {
		logs, _ := g.run("c", "show", "1")
		t.Fatalf("exit %d\n%s\n%s", code, out, logs)
	}
	if out := g.must("c", "show", "1"); !strings.Contains(out, "attempt 3,") || !strings.Contains(out, "4 attempts repeated") {
		t.Error(out)
	}
	if logs := g.must("c", "logs", "1"); !strings.Contains(logs, "well on w") {
		t.Error(logs)
	}
}
