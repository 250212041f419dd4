// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestKilledWorker: the work of a worker that is killed with its supervisor runs
// on another one, at the default settings, while gossip is on. How long that takes
// is logged; what is tested is the order of events.
func TestKilledWorker(t *testing.T) {
	t.Parallel()
	c := newGossips(t, 1)
	c.worker("w1")
	c.worker("w2", "--label", "spare=yes")
	c.well("w1", "w2")
	file := c.write("job.yaml", fmt.Sprintf(`name: gated
array: 4
resources: {cpu: 1}
run: |
  cd %s
  echo "$VOLLEY_NODE $VOLLEY_INDEX" >> begun
  while [ ! -e gate ]; do sleep 0.2; done
  echo $VOLLEY_INDEX >> ended
`, c.dir))
	c.write("begun", "")
	id := strings.TrimSpace(c.must("submit", file, "-o", "name", "--context", "test"))
	var begun []string
	starts := func() int {
		begun = c.lines("begun")
		return len(begun)
	}
	c.until("four tasks", func() bool { return starts() == 4 })
	on := map[string]int{}
	for _, line := range begun {
		node, _, _ := strings.Cut(line, " ")
		on[node]++
	}
	victim := "w1"
	if on["w2"] > on["w1"] {
		victim = "w2"
	}
	at := time.Now()
	c.killWorker(victim)
	c.killSupervisor(victim)
	c.until("its tasks on the other worker", func() bool { return starts() == 4+on[victim] })
	t.Logf("%d tasks of a worker that was killed began elsewhere within %v", on[victim], time.Since(at).Round(time.Millisecond))
	if slices.ContainsFunc(begun[4:], func(line string) bool { return strings.HasPrefix(line, victim+" ") }) {
		t.Errorf("%s was killed; tasks began as %v", victim, begun)
	}
	if s := c.nodes()[victim].GetState(); s != volleyv1.NodeState_NODE_STATE_LOST {
		t.Errorf("%s is %v while its tasks run elsewhere", victim, s)
	}
	c.write("gate", "")
	c.must("wait", id, "--context", "test")
	if ended := c.lines("ended"); len(ended) != 4 {
		t.Errorf("%v ended", ended)
	}
}
