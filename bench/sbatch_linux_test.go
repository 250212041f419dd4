// SPDX-License-Identifier: Apache-2.0

package bench

import (
	"flag"
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/testing/hoststest"
)

var (
	sbatchTasks = flag.Int("sbatch-tasks", 40, "how many tasks the array of BenchmarkSbatch has, at most 1000")
	sbatchCalls = flag.Int("sbatch-calls", 20, "how often the loop of BenchmarkSbatch calls sbatch")
)

const shortBatchScript = `#!/bin/bash
#SBATCH --job-name=short
#SBATCH --time=5
#SBATCH --mem=100M
#SBATCH --output=logs/%j.out
echo "sample ${1:-$SLURM_ARRAY_TASK_ID} is done"
`

// BenchmarkSbatch gives the same commands to a real Slurm and to Volley's sbatch, each with all CPUs of this machine.
// Slurm's daemons run already, and Volley's time includes the start of its coordinator. Slurm starts about one script
// a second on each CPU, so the published sizes are left to `make bench-sbatch`.
func BenchmarkSbatch(b *testing.B) {
	tasks := *sbatchTasks
	calls := *sbatchCalls
	if testing.Short() {
		tasks = 2
		calls = 2
	}
	lab := hoststest.New(b)
	slurm := lab.AddSlurm("login",
		fmt.Sprintf("NodeName=DEFAULT CPUs=%d RealMemory=%d", runtime.NumCPU(), 1000*runtime.NumCPU()),
		"SchedulerType=sched/builtin", // as in bench/peers
	)
	slurm.RunAsRoot("SLURM_CONF=/etc/slurm/slurm.conf scontrol update NodeName=n2 State=DRAIN Reason=unused")
	laptop := lab.AddHost("laptop")
	laptop.HideSlurm()
	laptop.Install(volley(b))
	laptop.RunAsRoot("/usr/local/bin/volley slurm install /usr/local/bin")

	for _, load := range []struct {
		name, submit string
		scripts      int
	}{
		{fmt.Sprint("array=", tasks), fmt.Sprintf("sbatch --array=1-%d job.sbatch", tasks), tasks},
		{fmt.Sprint("calls=", calls), fmt.Sprintf("for i in $(seq %d); do sbatch job.sbatch $i; done", calls), calls},
	} {
		b.Run(load.name, func(b *testing.B) {
			var ours, theirs batchTimes
			for b.Loop() {
				ours.measure(b, laptop, load.submit, load.scripts)
				theirs.measure(b, slurm, load.submit, load.scripts)
			}
			b.ReportMetric(medianRatio(theirs.ended, ours.ended), "slurm/volley")
			b.ReportMetric(median(ours.submitted).Seconds(), "volley-submitted-s")
			b.ReportMetric(median(ours.ended).Seconds(), "volley-ended-s")
			b.ReportMetric(median(theirs.submitted).Seconds(), "slurm-submitted-s")
			b.ReportMetric(median(theirs.ended).Seconds(), "slurm-ended-s")
		})
	}
}

// batchTimes has for each round the time from the first sbatch until the last has returned, and until the queue is empty.
type batchTimes struct{ submitted, ended []time.Duration }

// measure runs the commands in a new folder, and checks that so many scripts have written their logs.
func (times *batchTimes) measure(b *testing.B, host *hoststest.Host, submit string, scripts int) {
	b.Helper()
	folder := strings.TrimSpace(host.Run("mktemp -d -p ~"))
	host.WriteFile(folder+"/job.sbatch", shortBatchScript)
	// No call lasts until the end, since Slurm may need longer than a command of a test may take.
	begin := time.Now()
	host.Run(fmt.Sprintf("cd %s; mkdir logs; %s", folder, submit))
	times.submitted = append(times.submitted, time.Since(begin))
	for host.Run(fmt.Sprintf("cd %s; squeue -h -o %%i", folder)) != "" {
		time.Sleep(min(50*time.Millisecond+time.Since(begin)/50, time.Second))
	}
	times.ended = append(times.ended, time.Since(begin))
	if done := strings.TrimSpace(host.Run("cat " + folder + "/logs/* | sort -u | grep -c 'is done'")); done != strconv.Itoa(scripts) {
		b.Fatalf("on %s, %s of %d scripts have written their logs", host.Name, done, scripts)
	}
}
