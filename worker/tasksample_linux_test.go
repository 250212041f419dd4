// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"os"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestTaskSamples: what tasks take of CPUs and memory is told while they run, with
// a supervisor and without; of one that shares a device, its own part as well.
func TestTaskSamples(t *testing.T) {
	t.Parallel()
	for _, supervisor := range [][]string{nil, {os.Args[0], asSupervisor}} {
		c := newCoordinator(t)
		x := &site{t: t, c: c, dir: t.TempDir(), led: newLedger(t)}
		x.r = c.start(Config{DataDir: x.dir, Capacity: cpus(8), Supervisor: supervisor, Devices: scripted(t, `
devices: [{name: NVIDIA H200, memory: 141GiB}]
tasks: [{utilization: 0.25, memory: 10GiB}]
`)})
		x.s = c.welcomed()
		uuid := x.s.hello.GetDevices()[0].GetUuid()
		busy := gpuSpec(1)
		busy.Command = nil
		// The work is in a child.
		busy.Run = "sh -c 'until [ -e " + x.dir + "/go ]; do i=0; while [ $((i += 1)) -lt 5000 ]; do :; done; sleep 0.2; done' & wait"
		quiet := gpuSpec(0)
		quiet.Command, quiet.Run = nil, "while [ ! -e "+x.dir+"/go ]; do sleep 0.2; done"
		x.s.send(&volleyv1.ConnectResponse{
			Jobs: []*volleyv1.WorkerJob{jobOf(1, 1, busy), jobOf(2, 1, quiet)},
			Grants: []*volleyv1.Grant{
				deviceGrant(5, 500, 0, []string{uuid}, 0, 1), {LeaseId: 6, Job: 2, Attempt: 1, Parallel: 1, Runs: []uint64{0, 1}},
			},
		})
		type seen struct{ cpu, memory, util, device uint32 }
		found := map[uint64]seen{}
		for found[5].cpu < 2 || found[5].util == 0 || found[6].memory == 0 {
			x.s.await("what tasks do", func(m *volleyv1.ConnectRequest) bool {
				if m.GetReport() != nil {
					x.led.add(m.GetReport())
				}
				s := m.GetTaskSamples()
				for i, id := range s.GetLeaseId() {
					found[id] = seen{at(s.GetCpuMilli(), i), at(s.GetMemoryMib(), i), at(s.GetGpuUtilizationMilli(), i), at(s.GetGpuMemoryMib(), i)}
				}
				return s != nil
			})
		}
		if f := found[5]; f.util != 251 || f.device != 10<<10+1 || f.memory == 0 {
			t.Errorf("the one with a device: %+v", f)
		}
		if f := found[6]; f.util != 0 || f.device != 0 {
			t.Errorf("the one without: %+v", f)
		}
		touchFile(t, x.dir+"/go")
		x.s.collect(x.led, true, "ends", func() bool { return x.led.finished(5)+x.led.finished(6) == 2 })
	}
}
