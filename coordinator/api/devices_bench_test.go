// SPDX-License-Identifier: Apache-2.0

package api

import (
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/dispatch/dispatchtest"
	"github.com/volley-batch/volley/coordinator/dispatch/workertest"
	"github.com/volley-batch/volley/coordinator/engine"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// BenchmarkRefresh is what one look of `volley top` or `volley gpu ls` costs the
// leader of 1,000 nodes with 8 devices and 8 tasks each: the answer, its bytes on
// the wire, and what putting it there takes.
func BenchmarkRefresh(b *testing.B) {
	const nodes, devices = 1000, 8
	c := newCluster(b, engine.Options{})
	for i := range nodes {
		name := fmt.Sprintf("gpu-%04d", i)
		c.Worker(workertest.Options{NodeID: "id-" + name, Name: name, Pool: "lab", CPUs: 64, Devices: workertest.Devices(name, "NVIDIA H200", devices, 141*gib), Run: dispatchtest.Hold})
	}
	c.running(c.submit(onGPU(array("train", nodes*devices), 1, 0)), nodes*devices)
	for _, bench := range []struct {
		name string
		call func() (proto.Message, int, error)
	}{
		{"devices", func() (proto.Message, int, error) {
			r, err := c.api.cluster.ListDevices(c.Ctx, &volleyv1.ListDevicesRequest{})
			return r, len(r.GetDevices()) / devices, err
		}},
		{"tasks", func() (proto.Message, int, error) {
			r, err := c.api.cluster.ListTasks(c.Ctx, &volleyv1.ListTasksRequest{})
			return r, len(r.GetTasks()), err
		}},
		{"nodes", func() (proto.Message, int, error) {
			r, err := c.api.cluster.ListNodes(c.Ctx, &volleyv1.ListNodesRequest{})
			return r, len(r.GetNodes()), err
		}},
	} {
		b.Run(bench.name, func(b *testing.B) {
			b.ReportAllocs()
			size := 0
			for b.Loop() {
				m, n, err := bench.call()
				if err != nil || n != nodes {
					b.Fatalf("%d, %v", n, err)
				}
				wire, err := proto.Marshal(m)
				if err != nil {
					b.Fatal(err)
				}
				size = len(wire)
			}
			b.ReportMetric(float64(size), "bytes/answer")
		})
	}
}
