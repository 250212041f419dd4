// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"
)

// Bounds of reportJobs: the cluster of a failed test may hang, or have many jobs with much output.
const (
	reportTimeout = time.Minute
	reportedJobs  = 3
	reportedBytes = 4000 // of each command
)

// reportJobs logs, if the test has failed, what the cluster says of its nodes and newest jobs, with the
// output of their tasks. The servers' logs do not tell that a job has failed or why it waits. Call it
// before the servers are ended. run runs a volley command and returns all that it has printed.
func reportJobs(t *testing.T, run func(ctx context.Context, args ...string) (out string, ok bool)) {
	t.Helper()
	if !t.Failed() {
		return
	}
	// The context of the test has ended by now.
	ctx, cancel := context.WithTimeout(context.Background(), reportTimeout)
	defer cancel()
	ask := func(args ...string) (string, bool) {
		return run(ctx, slices.Concat(args, []string{"--retry-for", "0"})...)
	}
	log := func(out string, args ...string) {
		t.Logf("volley %s:\n%s", strings.Join(args, " "), out[max(0, len(out)-reportedBytes):])
	}
	report := func(args ...string) {
		out, _ := ask(args...)
		log(out, args...)
	}
	list, ok := ask("ls", "-o", "name")
	if !ok {
		log(list, "ls")
		return
	}
	report("nodes")
	jobs := strings.Fields(list)
	for _, id := range jobs[:min(len(jobs), reportedJobs)] {
		report("show", id)
		report("why", id)
		report("logs", id, "--all", "--tail", "10")
	}
}
