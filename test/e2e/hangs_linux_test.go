// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"regexp"
	"testing"

	"github.com/volley-batch/volley/internal/testing/waittest"
)

// hangingRanks hangs in its first attempt. It would end with status 0 when it is stopped.
const hangingRanks = `import os, signal, sys, time
signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
def load_batch(): time.sleep(1000)
def step(): time.sleep(1000)
while os.environ["VOLLEY_ATTEMPT"] == "1":
    print("step 1")
    load_batch() if os.environ.get("RANK") == "2" else step()
`

const oddRankFirst = `(?s)\n\nrank 2 on node .*"train.py", line 3, in load_batch\n\nranks 0-1, 3 on .*"train.py", line 4, in step\n$`

// awaitMatchingOutput repeats a command until it prints a match of pattern.
func awaitMatchingOutput(t *testing.T, c *cluster, pattern string, args ...string) {
	t.Helper()
	want := regexp.MustCompile(pattern)
	waittest.UntilContext(waittest.Context(t), t, pattern, func() bool {
		out, _, _ := c.run(nil, args...)
		return want.MatchString(out)
	})
}

func startHangingJob(t *testing.T, keys string) *cluster {
	t.Helper()
	c := newCluster(t, awaitsRestart)
	c.startCoordinator()
	c.startWorker("w1")
	c.client(t.Context())
	c.write("train.py", hangingRanks)
	job := c.write("job.yaml", "run: python3 train.py\ninputs: [train.py]\nresources: {cpu: 0.1}\n"+keys)
	if out, stderr, code := c.run(nil, "submit", job); code != 0 {
		t.Fatalf("submit, %d: %s%s", code, out, stderr)
	}
	return c
}

func TestStacksOfRanksAcrossWorkerRestart(t *testing.T) {
	t.Parallel()
	c := startHangingJob(t, "multiNode: {nodes: 1, ranksPerNode: 4}\n")
	awaitMatchingOutput(t, c, oddRankFirst, "why", "1", "--stacks")
	c.killWorker("w1")
	awaitMatchingOutput(t, c, "its node is not connected", "why", "1", "--stacks")
	c.startWorker("w1")
	awaitMatchingOutput(t, c, oddRankFirst, "why", "1", "--stacks")
	awaitMatchingOutput(t, c, "attempt 1.*job 1 has been silent for ", "why", "1")
}

func TestSilentAttemptIsRetriedAndKeepsStacks(t *testing.T) {
	t.Parallel()
	for keys, stacks := range map[string]string{
		"multiNode: {nodes: 1, ranksPerNode: 4}": oddRankFirst,
		"array: 2":                               `task.* on node .*"train.py", line 4, in step`,
	} {
		t.Run(keys, func(t *testing.T) {
			t.Parallel()
			c := startHangingJob(t, "silenceTimeout: 10s\n"+keys)
			awaitMatchingOutput(t, c, "(?s)SUCCEEDED.*attempt 1 was ended for its silence.*"+stacks, "why", "1", "--stacks")
		})
	}
}
