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

// The ranks are in the sandbox. Rank 0 has ended, and the others still write, when the workers are replaced.
func TestSharedFilesSurviveReplacedWorkers(t *testing.T) {
	t.Parallel()
	g := newRankNodes(t, 2)
	shared := multiNodeShare + "/shared/"
	g.must("c", "submit", g.file("parts.yaml", `
name: parts
multiNode: {nodes: 2, ranksPerNode: 2, shareFiles: true}
resources: {cpu: 0.5}
outputs: [final]
run: |
  if [ $LOCAL_RANK = 0 ]; then mkdir final; fi
  until [ -d final ]; do sleep 0.05; done
  touch `+shared+`up.$RANK
  until [ $RANK = 0 ] || [ -e `+shared+`go ]; do sleep 0.05; done
  echo $RANK > final/rank$RANK-attempt$VOLLEY_ATTEMPT
`))
	waittest.Until(t, "all ranks", func() bool {
		up, _ := filepath.Glob(filepath.Join(g.dir, "shared", "up.*"))
		return len(up) == 4
	})
	for _, worker := range []string{"w1", "w2"} {
		must(t, g.all[worker].Signal(g.pids[worker], syscall.SIGKILL))
		_, err := g.all[worker].Wait(g.pids[worker])
		must(t, err)
		g.worker(worker)
	}
	must(t, os.WriteFile(filepath.Join(g.dir, "shared", "go"), nil, 0o644))
	g.must("c", "wait", "1")
	g.must("c", "get", "1", "--to", shared+"got")
	entries, err := os.ReadDir(filepath.Join(g.dir, "shared", "got", "final"))
	must(t, err)
	var names []string
	for _, entry := range entries {
		names = append(names, entry.Name())
	}
	if got := strings.Join(names, " "); got != "rank0-attempt1 rank1-attempt1 rank2-attempt1 rank3-attempt1" {
		t.Errorf("got %s\n%s", got, g.must("c", "show", "1"))
	}
}
