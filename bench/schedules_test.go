// SPDX-License-Identifier: Apache-2.0

package bench

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"runtime/debug"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/embedded"
	"github.com/volley-batch/volley/internal/testing/benchtest"
	"github.com/volley-batch/volley/internal/testing/waittest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func openFiringInstance(b *testing.B) *client.Client {
	b.Helper()
	in, err := embedded.Open(b.Context(), embedded.Config{
		Dir: filepath.Join(b.TempDir(), ".volley"), Worker: true, FireSchedules: true, Version: "bench", Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = in.Close() })
	return in.Client()
}

func callInParallel(b *testing.B, n int, call func(i int) error) {
	b.Helper()
	var calls errgroup.Group
	calls.SetLimit(64)
	for i := range n {
		calls.Go(func() error { return call(i) })
	}
	if err := calls.Wait(); err != nil {
		b.Fatal(err)
	}
}

// putDailySchedules creates n schedules that first fire at the given second.
func putDailySchedules(b *testing.B, c *client.Client, n int, first time.Time) {
	b.Helper()
	callInParallel(b, n, func(i int) error {
		name, timetable := fmt.Sprint("daily", i), &volleyv1.Timetable{EveryMs: 24 * time.Hour.Milliseconds(), From: first.Format(time.RFC3339)}
		_, err := c.PutSchedule(b.Context(), &volleyv1.Schedule{
			Name: name, Timetable: timetable, Overlap: volleyv1.Overlap_OVERLAP_ALL,
			Spec: &volleyv1.JobSpec{Name: name, Command: []string{"true"}},
		}, nil, nil)
		return err
	})
}

// BenchmarkSchedulesNotDue has the CPU time of a coordinator and its worker, without that of tasks: while nothing
// runs, and for each separate job.
func BenchmarkSchedulesNotDue(b *testing.B) {
	jobs, idle := benchtest.Size(2000), time.Duration(benchtest.Size(10))*time.Second
	for _, n := range []int{0, benchtest.Size(10_000)} {
		b.Run(fmt.Sprint("schedules=", n), func(b *testing.B) {
			c := openFiringInstance(b)
			putDailySchedules(b, c, n, time.Now().Add(12*time.Hour))
			time.Sleep(idle / 5)
			debug.FreeOSMemory() // the garbage of their creation
			begin := ownCPU(b)
			time.Sleep(idle)
			rested := ownCPU(b)
			for b.Loop() {
				callInParallel(b, jobs, func(int) error {
					r, err := c.Submit(b.Context(), client.Submission{Spec: &volleyv1.JobSpec{Name: "job", Command: []string{"true"}}})
					for _, watchErr := range c.Watch(b.Context(), r.GetJobId(), time.Second) {
						err = errors.Join(err, watchErr)
					}
					return err
				})
			}
			b.ReportMetric(ms(rested-begin)/idle.Seconds(), "idle-cpu-ms/s")
			b.ReportMetric(1000*ms(ownCPU(b)-rested)/float64(b.N*jobs), "cpu-µs/job")
		})
	}
}

// BenchmarkSchedulesDueAtOnce measures from the nominal time of 1,000 schedules to the creation of their jobs.
func BenchmarkSchedulesDueAtOnce(b *testing.B) {
	var delays []time.Duration
	for b.Loop() {
		c, n := openFiringInstance(b), benchtest.Size(1000)
		var due time.Time
		for ahead := 2 * time.Second; due.Before(time.Now()); ahead *= 2 {
			due = time.Now().Add(ahead).Truncate(time.Second)
			putDailySchedules(b, c, n, due)
		}
		time.Sleep(time.Until(due) + time.Second)
		var round []time.Duration
		waittest.Until(b, "all jobs", func() bool {
			round = nil
			for j, err := range c.List(b.Context(), &volleyv1.ListJobsRequest{}) {
				if delay := time.UnixMilli(j.GetCreatedAt()).Sub(due); err == nil && delay >= 0 {
					round = append(round, delay)
				}
			}
			return len(round) >= n
		})
		delays = append(delays, round...)
	}
	b.ReportMetric(ms(median(delays)), "p50-ms")
	b.ReportMetric(ms(percentile(delays, 1)), "max-ms")
}
