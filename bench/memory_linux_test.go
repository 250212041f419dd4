// SPDX-License-Identifier: Apache-2.0

package bench

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"strings"
	"syscall"
	"testing"

	"github.com/volley-batch/volley/internal/testing/benchtest"
)

// resultTasks is small so that all benchmarks once do not take long. `-result-tasks 10000`
// is the size at which what tasks report must not be in the memory of every command.
var resultTasks = flag.Int("result-tasks", 300, "tasks of BenchmarkResultsMemory")

// BenchmarkResultsMemory has tasks report 60 KB each, and says how much memory the command
// that runs them takes at most, and those that only look at them.
func BenchmarkResultsMemory(b *testing.B) {
	tasks := benchtest.Size(*resultTasks)
	b.Run(fmt.Sprintf("tasks=%d", tasks), func(b *testing.B) {
		bin := volley(b)
		for b.Loop() {
			dir := b.TempDir()
			report := filepath.Join(dir, "report")
			if err := os.WriteFile(report, []byte(`{"loss": 0.5, "text": "`+strings.Repeat("x", 60_000)+`"}`), 0o600); err != nil {
				b.Fatal(err)
			}
			job := writeJob(b, dir, fmt.Sprintf("name: talk\narray: %d\ncommand: [cp, %q, results.json]\n", tasks, report))
			for _, step := range []struct {
				metric string
				args   []string
			}{
				{"run-MB", []string{"run", "--watch=false", job}}, {"ls-MB", []string{"ls"}}, {"csv-MB", []string{"results", "talk", "-o", "csv"}},
			} {
				// The kernel begins a child's peak with that of its parent: forget earlier benchmarks.
				debug.FreeOSMemory()
				if err := os.WriteFile("/proc/self/clear_refs", []byte("5"), 0); err != nil {
					b.Logf("the figures are at least the peak of this process: %v", err)
				}
				cmd := exec.Command(bin, step.args...)
				timedCommand(b, dir, cmd)
				if used, ok := cmd.ProcessState.SysUsage().(*syscall.Rusage); ok {
					b.ReportMetric(float64(used.Maxrss)/1000, step.metric) // it counts in KiB
				}
			}
		}
	})
}
