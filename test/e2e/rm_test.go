// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"regexp"
	"strings"
	"testing"
)

// TestRmWithoutKnownStore: the job is deleted, and its checkpoints stay until gc is told where they are.
func TestRmWithoutKnownStore(t *testing.T) {
	t.Parallel()
	c, store := newGossips(t, 1), t.TempDir()
	c.worker("w1", "--store", store)
	c.well("w1")
	c.write("train.yaml", "checkpoint: {}\nrun: echo 1 > checkpoint/step\n")
	c.must("run", "train.yaml")
	c.stopWorker("w1") // or it would remove its logs itself
	out, errs, code := c.run(nil, "rm", "1")
	if code != 0 || !strings.Contains(out, "1 job deleted") || !strings.Contains(errs, "the checkpoints of 1 job stay") {
		t.Fatalf("exit %d\n%s%s", code, out, errs)
	}
	if got := c.must("checkpoint", "gc", "--store", store); !strings.Contains(got, "of deleted jobs removed") ||
		!regexp.MustCompile(`0 B of existing jobs, [1-9].* removed`).MatchString(got) {
		t.Errorf("gc has not found the checkpoint and the log:\n%s", got)
	}
}
