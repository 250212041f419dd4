// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"strings"
	"testing"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestMaxOutput: the flag reaches the tasks. One that writes more runs on, and its log
// says what is missing; that of its neighbour is whole.
func TestMaxOutput(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	c := newCluster(t)
	c.startCoordinator()
	c.startWorker("w", "--cpus", "2", "--max-output", "64KiB")
	c.client(ctx)
	id := c.submit(c.write("loud.yaml", "name: loud\narray: 2\nrun: test {index} -eq 0 && yes | head -c 1000000; head -c 60000 /dev/zero\n"))
	job := c.waitFor(ctx, id, terminal)
	if job.GetState() != volleyv1.JobState_JOB_STATE_SUCCEEDED {
		t.Fatalf("%v", job)
	}
	out, errs, code := c.run(nil, "logs", id+":0")
	if code != 0 || !strings.Contains(out, "bytes are left out here") || len(out) > 70_000 {
		t.Errorf("exit %d, %d bytes\n%s", code, len(out), errs)
	}
	if out, errs, code = c.run(nil, "logs", id+":1"); code != 0 || len(out) != 60000 {
		t.Errorf("exit %d, %d bytes of the quiet task\n%s", code, len(out), errs)
	}
}
