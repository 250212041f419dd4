// SPDX-License-Identifier: Apache-2.0

package bench

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/embedded"
	"github.com/volley-batch/volley/internal/testing/benchtest"
	"github.com/volley-batch/volley/internal/testing/projecttest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// BenchmarkCommands times whole commands in a git project whose .volley has ended jobs. Its `run` finds all done.
func BenchmarkCommands(b *testing.B) {
	bin := volley(b)
	for _, jobs := range []int{1, benchtest.Size(10_000)} {
		project := projecttest.Usual(b)
		project.Commit(projecttest.Files{"job.yaml": "command: [python, train.py]\n", "train.py": "import package0\n"})
		project.Run(bin, "run", "job.yaml")
		addEndedJobs(b, project.Dir, jobs-1)
		for _, command := range []string{"version", "ls", "show 1", "run job.yaml"} {
			b.Run(fmt.Sprintf("jobs=%d/%s", jobs, command), func(b *testing.B) {
				var wall, cpu []time.Duration
				for b.Loop() {
					cmd := project.Command(bin, strings.Fields(command)...)
					begin := time.Now()
					if out, err := cmd.CombinedOutput(); err != nil {
						b.Fatalf("volley %s: %v\n%s", command, err, out)
					}
					wall, cpu = append(wall, time.Since(begin)), append(cpu, cmd.ProcessState.UserTime()+cmd.ProcessState.SystemTime())
				}
				b.ReportMetric(ms(median(wall)), "p50-ms")
				b.ReportMetric(ms(median(cpu)), "cpu-ms")
			})
		}
	}
}

// addEndedJobs runs that many jobs of one task in the .volley of dir.
func addEndedJobs(b *testing.B, dir string, jobs int) {
	b.Helper()
	in, err := embedded.Open(b.Context(), embedded.Config{Dir: filepath.Join(dir, ".volley"), Worker: true, Version: "bench"})
	if err != nil {
		b.Fatal(err)
	}
	callInParallel(b, jobs, func(i int) error {
		spec := &volleyv1.JobSpec{Name: fmt.Sprint("job", i), Command: []string{"true", fmt.Sprint(i)}, SubmitDir: dir}
		submitted, err := in.Client().Submit(b.Context(), client.Submission{Spec: spec})
		if err != nil {
			return err
		}
		for _, err := range in.Client().Watch(b.Context(), submitted.GetJobId(), 0) {
			if err != nil {
				return err
			}
		}
		return nil
	})
	if err := in.Close(); err != nil {
		b.Fatal(err)
	}
}
