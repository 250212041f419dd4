// SPDX-License-Identifier: Apache-2.0

package bench

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/testing/benchtest"
)

// BenchmarkFlowChain is `volley run` of a chain of trivial steps in a new directory, from start to exit.
func BenchmarkFlowChain(b *testing.B) {
	program := volley(b)
	for _, steps := range benchtest.Cases([]int{100, 1000}) {
		b.Run(fmt.Sprintf("steps=%d", steps), func(b *testing.B) {
			var chain strings.Builder
			chain.WriteString("name: chain\nsteps:\n  s1: {run: \"true\"}\n")
			for i := 2; i <= steps; i++ {
				fmt.Fprintf(&chain, "  s%d: {after: s%d, run: \"true\"}\n", i, i-1)
			}
			for b.Loop() {
				dir := b.TempDir()
				cmd := exec.CommandContext(b.Context(), program, "run", writeJob(b, dir, chain.String()))
				cmd.Dir = dir
				if out, err := cmd.CombinedOutput(); err != nil {
					b.Fatalf("%v: %s", err, out)
				}
			}
			b.ReportMetric(ms(b.Elapsed())/float64(b.N*steps), "ms/step")
		})
	}
}
