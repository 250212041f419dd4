// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"testing"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// launched connects a worker that a pool has started.
func (c *cluster) launched(name string, cpu int64, devices ...*volleyv1.Device) {
	c.tb.Helper()
	c.must(&journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: &volleyv1.Hello{
		NodeId: name, Name: name, Epoch: 1, LaunchId: name, Zone: "cloud", KnowsQueuedLeases: true, KnowsFormat8: true,
		Capacity: &volleyv1.Resources{CpuMilli: cpu * 1000, MemoryBytes: 1 << 34}, Devices: devices,
	}}}})
}

func wantCPUsInUse(t *testing.T, c *cluster, permanent, launched int64) {
	t.Helper()
	var used [2]int64
	for _, w := range c.st.Workers() {
		used[b2i(w.IsLaunched())] += w.Used.CPUMilli / 1000
	}
	if used != [2]int64{permanent, launched} {
		t.Errorf("permanent and launched workers use %v CPUs, want %d and %d", used, permanent, launched)
	}
}

// The launched workers are smaller, older and in the smaller zone, each of which would put them first.
func TestPermanentWorkersFirst(t *testing.T) {
	t.Parallel()
	spread := func() *volleyv1.JobSpec {
		return &volleyv1.JobSpec{Placement: &volleyv1.Placement{Strategy: volleyv1.PlacementStrategy_PLACEMENT_STRATEGY_SPREAD}}
	}
	for _, tt := range []struct {
		name                        string
		permanentGPUs, launchedGPUs int
		submit                      func(*cluster)
		permanent, launched         int64
	}{
		{"single job", 0, 0, func(c *cluster) { c.job(1, nil) }, 1, 0},
		{"array that overflows", 0, 0, func(c *cluster) { c.job(97, nil) }, 96, 1},
		{"two owners", 0, 0, func(c *cluster) { c.jobOf("ann", 3, nil); c.jobOf("bob", 3, nil) }, 6, 0},
		{"spread", 0, 0, func(c *cluster) { c.job(20, spread()) }, 20, 0},
		{"spread that overflows", 0, 0, func(c *cluster) { c.job(98, spread()) }, 96, 2},
		{"GPUs", 2, 1, func(c *cluster) { c.job(7, gpus(1, nil)) }, 6, 1},
		{"shares of GPUs", 2, 1, func(c *cluster) { c.job(3, gpus(1, &volleyv1.GpuRequest{ShareMilli: 500})) }, 3, 0},
		{"no GPU on GPU nodes", 2, 0, func(c *cluster) { c.job(1, nil) }, 1, 0},
		{"multi-node", 0, 0, func(c *cluster) { c.multiNode(2, 1, nil) }, 2, 0},
		{"multi-node on GPU nodes", 2, 0, func(c *cluster) { c.multiNode(2, 1, nil) }, 2, 0},
		{"multi-node that overflows", 0, 0, func(c *cluster) { c.multiNode(4, 1, nil) }, 3, 1},
		{"order of pools", 0, 0, func(c *cluster) {
			c.putPool("cloud", 100, "r1", "r2")
			c.putPool("lab", 100, "x", "y", "z")
			c.setPools("q", "cloud", "lab")
			c.job(1, &volleyv1.JobSpec{Queue: "q"})
		}, 0, 1},
		{"first pool of GPU nodes", 2, 0, func(c *cluster) {
			c.putPool("cloud", 100, "r1", "r2")
			c.putPool("lab", 100, "x", "y", "z")
			c.setPools("q", "lab", "cloud")
			c.job(1, &volleyv1.JobSpec{Queue: "q"})
		}, 1, 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			for _, hasWaited := range []bool{false, true} { // work that has waited is offered only the changed workers
				c := newCluster(t, Options{})
				tt.submit(c)
				if hasWaited {
					c.plan(false)
				}
				for _, name := range []string{"r1", "r2"} {
					c.launched(name, 2, cards(name, tt.launchedGPUs)...)
				}
				for _, name := range []string{"x", "y", "z"} {
					c.hello(name, 32, cards(name, tt.permanentGPUs)...)
				}
				c.plan(false)
				wantCPUsInUse(t, c, tt.permanent, tt.launched)
			}
		})
	}
}

// Short tasks that a bound holds to one slot do not pass that slot on to each other for ever.
func TestBacklogLeavesLaunchedWorker(t *testing.T) {
	t.Parallel()
	for name, submit := range map[string]func(*cluster){
		"concurrency": func(c *cluster) { c.job(1000, &volleyv1.JobSpec{Concurrency: 1}) },
		"limit of a pool": func(c *cluster) {
			c.putPool("all", 1, "r", "x")
			c.setPools("q", "all")
			c.job(1000, &volleyv1.JobSpec{Queue: "q"})
		},
		"separate jobs at a quota": func(c *cluster) { submitAtQuota(c, 1) },
		"arrays at a quota":        func(c *cluster) { submitAtQuota(c, 2) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, Options{})
			c.p.EnablePrefetch()
			c.launched("r", 1)
			submit(c)
			runLaunched := func(tasks int) {
				for range tasks {
					c.plan(false)
					if leases := c.st.WorkerByNode("r").Leases(); len(leases) > 0 {
						c.finishFirst(leases[0], 5*time.Millisecond)
					}
				}
				c.plan(false)
			}
			runLaunched(30)
			wantCPUsInUse(t, c, 0, 1)
			c.node("x", 8)
			runLaunched(70)
			wantCPUsInUse(t, c, 1, 0)
		})
	}
}

func submitAtQuota(c *cluster, size uint64) {
	c.setQuota(state.UserSubject("ann"), state.QuotaCPUs, 1000)
	for range 200 {
		c.jobOf("ann", size, nil)
	}
}

func TestCompanionPrefersPermanentWorker(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	c.launched("r", 1)
	addNodeForCompanions(c, "a")
	c.job(1, specWithTable())
	c.want(true, "a: job 1 attempt 1 lease 1 parallel 1 [0 1]")
	c.finish("a", 1, 0, 1, time.Minute)
	c.want(false, "a: job 2 attempt 1 lease 2 parallel 1 [0 1]")
}
