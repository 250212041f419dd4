// SPDX-License-Identifier: Apache-2.0

package bench

import (
	"flag"
	"fmt"
	"testing"
	"time"
)

var (
	separateJobs = flag.Uint64("separate-jobs", 20_000, "how many separate jobs run in each comparison with an array, at least 100")
	waitingJobs  = flag.Uint64("waiting-jobs", 100_000, "how many jobs wait in the longer line of BenchmarkWaitingJobs")
)

// BenchmarkSeparateJobs compares jobs of one `/bin/true` each with one array of them. The jobs are in many queues, of many
// users and of several sizes, and are submitted before the clock starts. Array and jobs have a cluster each, and take
// turns (see package turntest).
func BenchmarkSeparateJobs(b *testing.B) {
	var mixes []jobMix
	for _, queues := range []uint64{1, 10, 100} {
		mixes = append(mixes, jobMix{queues, 1, 1}, jobMix{queues, 1, 3}, jobMix{queues, 50, 1}, jobMix{queues, 50, 3})
	}
	jobs := *separateJobs
	if testing.Short() {
		jobs, mixes = 100, []jobMix{{2, 2, 3}}
	}
	for _, mix := range mixes {
		b.Run(mix.String(), func(b *testing.B) {
			var ofArray, ofJobs []time.Duration
			for b.Loop() {
				array, separate := startJobServer(b, jobMix{1, 1, 1}), startJobServer(b, mix)
				array.submitArray(100 * jobs) // it must outlast the others
				separate.submitJobs(jobs)
				for separate.ended < jobs {
					array.runTurn(0, array.submitted)
					separate.runTurn(0, jobs)
				}
				ofArray, ofJobs = append(ofArray, array.timeFor(jobs)), append(ofJobs, separate.timeFor(jobs))
				array.stop()
				separate.stop()
			}
			b.ReportMetric(medianRatio(ofArray, ofJobs), "jobs/array")
			b.ReportMetric(float64(jobs)/median(ofArray).Seconds(), "array-tasks/s")
		})
	}
}

// BenchmarkWaitingJobs compares the rate of separate jobs while many wait with that while 10,000 do. A job is submitted
// for each that starts, on the same CPUs.
func BenchmarkWaitingJobs(b *testing.B) {
	jobs, few, many, mixes := *separateJobs, uint64(10_000), *waitingJobs, []jobMix{{1, 1, 1}, {100, 50, 3}}
	if testing.Short() {
		jobs, few, many, mixes = 100, 50, 100, mixes[:1]
	}
	for _, mix := range mixes {
		b.Run(fmt.Sprintf("waiting=%d/%v", many, mix), func(b *testing.B) {
			var withFew, withMany []time.Duration
			for b.Loop() {
				short, long := startJobServer(b, mix), startJobServer(b, mix)
				long.submitJobs(many)
				short.submitJobs(few)
				for long.ended < jobs {
					long.runTurn(many, jobs)
					short.runTurn(few, 2*jobs)
				}
				withFew, withMany = append(withFew, short.timeFor(jobs)), append(withMany, long.timeFor(jobs))
				short.stop()
				long.stop()
			}
			b.ReportMetric(medianRatio(withFew, withMany), "many/few")
			b.ReportMetric(float64(jobs)/median(withFew).Seconds(), "jobs/s")
		})
	}
}
