// SPDX-License-Identifier: Apache-2.0

package bench

import (
	"fmt"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/testing/benchtest"
	"github.com/volley-batch/volley/internal/testing/projecttest"
)

// BenchmarkFlowChain is the first `volley run` of a chain of trivial steps in a git project, from start to exit. The steps
// run a script, since a command such as `true` would get none of the tracked files.
func BenchmarkFlowChain(b *testing.B) {
	program := volley(b)
	for _, steps := range benchtest.Cases([]int{100, 1000}) {
		b.Run(fmt.Sprintf("steps=%d", steps), func(b *testing.B) {
			var chain strings.Builder
			chain.WriteString("name: chain\nsteps:\n  s1: {run: sh step.sh}\n")
			for i := 2; i <= steps; i++ {
				fmt.Fprintf(&chain, "  s%d: {after: s%d, run: sh step.sh}\n", i, i-1)
			}
			for b.Loop() {
				b.StopTimer()
				project := projecttest.Usual(b)
				project.Commit(projecttest.Files{"chain.yaml": chain.String(), "step.sh": "true\n"})
				b.StartTimer()
				project.Run(program, "run", "chain.yaml")
			}
			b.ReportMetric(ms(b.Elapsed())/float64(b.N*steps), "ms/step")
		})
	}
}
