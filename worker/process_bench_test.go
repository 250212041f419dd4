// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"os"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// BenchmarkProcesses is /bin/true through the whole worker: directory, output,
// socket, process, report.
func BenchmarkProcesses(b *testing.B) { benchmarkProcesses(b, Config{Capacity: cpus(2)}) }

// BenchmarkSupervisedProcesses is the same under a supervisor, whose allocations are not counted.
func BenchmarkSupervisedProcesses(b *testing.B) {
	benchmarkProcesses(b, Config{Capacity: cpus(2), Supervisor: []string{os.Args[0], asSupervisor}})
}

func benchmarkProcesses(b *testing.B, config Config) {
	c := newCoordinator(b)
	c.start(config)
	s := c.welcomed()
	s.send(&volleyv1.ConnectResponse{Jobs: []*volleyv1.WorkerJob{jobOf(1, 1<<40, &volleyv1.JobSpec{Command: []string{"/bin/true"}})}})
	batch := uint64(1000)
	if testing.Short() {
		batch = 20
	}
	first := uint64(0)
	b.ReportAllocs()
	for b.Loop() {
		s.pump(first, batch)
		first += batch
	}
	b.ReportMetric(float64(batch)*float64(b.N)/b.Elapsed().Seconds(), "tasks/s")
}
