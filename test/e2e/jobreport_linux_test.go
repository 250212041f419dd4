// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"os"
	"slices"
	"syscall"
	"testing"

	"github.com/volley-batch/volley/internal/testing/netns"
)

// reportNodeJobs is reportJobs with commands that run on a machine of the test. program is volley without
// arguments, and log the path by which the test reads program.Log.
func reportNodeJobs(t *testing.T, node *netns.Node, program netns.Proc, log string) {
	t.Helper()
	reportJobs(t, func(ctx context.Context, args ...string) (string, bool) {
		defer os.Remove(log)
		command := program
		command.Args = slices.Concat(program.Args, args)
		pid, err := node.Start(command)
		if err != nil {
			return err.Error(), false
		}
		defer context.AfterFunc(ctx, func() { _ = node.Signal(pid, syscall.SIGKILL) })()
		code, err := node.Wait(pid)
		if err != nil {
			return err.Error(), false
		}
		out, err := os.ReadFile(log)
		if err != nil {
			return err.Error(), false
		}
		return string(out), code == 0
	})
}
