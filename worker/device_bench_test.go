// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"fmt"
	"os"
	"syscall"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/gpu"
)

// BenchmarkDevices is what eight devices cost an agent that samples them once a
// second, with a task on each, beside an agent without any: part of a core, and
// bytes upstream. The coordinator of the test is in the same process, so that the
// figure is above the truth. One iteration is five seconds:
//
//	go test -bench Devices -benchtime 1x -run '^$' ./worker
func BenchmarkDevices(b *testing.B) {
	iteration := 5 // seconds
	if testing.Short() {
		iteration = 1
	}
	for _, devices := range []int{0, 8} {
		b.Run(fmt.Sprint(devices), func(b *testing.B) {
			c := newCoordinator(b)
			cfg := Config{Executor: newGate(b), Capacity: cpus(1)}
			if devices > 0 {
				var lines string
				for d := range devices {
					// Every figure changes every second.
					lines += fmt.Sprintf("- {device: %d, repeat: 4s, steps: [{at: 0s, utilization: 0.9, sm: 0.7, memory: 50%%}, {at: 1s, utilization: 0.8, sm: 0.6, memory: 52%%}, "+
						"{at: 2s, utilization: 0.7, sm: 0.5, memory: 54%%}, {at: 3s, utilization: 0.6, sm: 0.4, memory: 56%%}]}\n", d)
				}
				cfg.Devices = scripted(b, fmt.Sprintf("devices: [{count: %d, name: NVIDIA H200, memory: 141GiB}]\ntasks: [{utilization: 0.05, sm: 0.02, memory: 1GiB}]\ntimeline:\n%s", devices, lines))
			}
			r := c.start(cfg)
			s := c.welcomed()
			for d := range devices {
				r.agent.devs.Monitor().Start(gpu.Task{Key: gpu.Key{Lease: uint64(d + 1)}, Name: "1:0", Devices: []int{d}, PID: os.Getpid()})
			}
			bytes, seconds := 0, 0
			used := cpuTime(b)
			begin := time.Now()
			for b.Loop() {
				end := time.After(time.Duration(iteration) * time.Second)
				for more := true; more; {
					select {
					case <-s.more:
						s.await("message", func(m *volleyv1.ConnectRequest) bool {
							bytes += proto.Size(m)
							return true
						})
					case <-end:
						more = false
					}
				}
				seconds += iteration
			}
			b.ReportMetric(100*(cpuTime(b)-used).Seconds()/time.Since(begin).Seconds(), "%core")
			b.ReportMetric(float64(bytes)/float64(seconds), "B/s")
			b.ReportMetric(0, "ns/op")
		})
	}
}

func cpuTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
