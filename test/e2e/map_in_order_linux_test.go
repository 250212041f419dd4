// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/testing/hoststest"
)

// The second run prints the output of machines that have ended.
func TestMapOnHostsPrintsInOrder(t *testing.T) {
	t.Parallel()
	lab := hoststest.New(t)
	hosts := []*hoststest.Host{lab.AddHost("gpu1"), lab.AddHost("gpu2")}
	u := newHostsUser(t, "ssh", lab.Env)
	u.addr = ""
	for _, step := range []int{2, 1} {
		var numbers strings.Builder
		for n := 0; n < 200; n += step {
			fmt.Fprintln(&numbers, n)
		}
		table := u.write("numbers.csv", "n\n"+numbers.String())
		if got := u.mustRun("map", table, "--keep-done", "--on", "ssh:gpu1,gpu2"+u.workerFlags, "--", "echo", "{n}"); got != numbers.String() {
			t.Errorf("in steps of %d it printed:\n%s", step, got)
		}
		awaitEndOfWorkers(t, hosts...)
	}
}
