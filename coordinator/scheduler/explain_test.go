// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestExplain(t *testing.T) {
	t.Parallel()
	tests := map[string]explainCase{}
	submit := func(c *cluster, s *journalv1.Submit) uint64 {
		s.Spec.Name = "j"
		return c.must(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: s}}).Job
	}
	for _, tt := range []struct {
		name  string
		setUp func(c *cluster) (job uint64, task *uint64)
		tier  string
	}{
		{"no worker", func(c *cluster) (uint64, *uint64) { return c.job(3, nil), nil }, "NO_WORKERS"},
		{"too large", func(c *cluster) (uint64, *uint64) {
			c.node("a", 2)
			c.node("b", 4)
			return c.job(1, cpus2(16)), nil
		}, "MISCONFIGURED"},
		{"concurrency", func(c *cluster) (uint64, *uint64) {
			c.node("a", 4)
			id := c.job(3, &volleyv1.JobSpec{Concurrency: 1})
			c.plan(false)
			return id, new(uint64(2))
		}, "LIMIT"},
		{"priority", func(c *cluster) (uint64, *uint64) {
			c.node("a", 1)
			c.job(5, &volleyv1.JobSpec{Priority: 7})
			id := c.job(1, nil)
			c.plan(false)
			return id, nil
		}, "PRIORITY"},
		{"another queue", func(c *cluster) (uint64, *uint64) {
			c.node("a", 1)
			c.job(5, &volleyv1.JobSpec{Queue: "theirs"})
			id := c.job(1, &volleyv1.JobSpec{Queue: "ours"})
			c.plan(false)
			return id, nil
		}, "PRIORITY"},
		{"behind what can never start", func(c *cluster) (uint64, *uint64) {
			c.node("a", 2)
			c.job(2, nil)
			c.job(1, cpus2(16))
			id := c.job(1, nil)
			c.plan(false)
			return id, nil
		}, "CAPACITY"},
		{"capacity", func(c *cluster) (uint64, *uint64) {
			c.node("a", 4)
			c.job(3, nil)
			id := c.job(1, cpus2(2))
			c.plan(false)
			return id, nil
		}, "CAPACITY"},
		{"whole dependency", func(c *cluster) (uint64, *uint64) {
			dep := c.job(3, nil)
			return submit(c, &journalv1.Submit{Size: 1, Spec: &volleyv1.JobSpec{}, DependsOn: []*journalv1.Depend{{Job: dep, Type: volleyv1.DependencyType_DEPENDENCY_TYPE_WHOLE}}}), nil
		}, "DEPENDENCY"},
		{"task dependency", func(c *cluster) (uint64, *uint64) {
			dep := c.job(3, nil)
			return submit(c, &journalv1.Submit{Size: 1, Spec: &volleyv1.JobSpec{}, DependsOn: []*journalv1.Depend{{Job: dep, Index: new(uint64(1)), Type: volleyv1.DependencyType_DEPENDENCY_TYPE_WHOLE}}}), nil
		}, "DEPENDENCY"},
		{"n to n", func(c *cluster) (uint64, *uint64) {
			dep := c.job(3, nil)
			return submit(c, &journalv1.Submit{Size: 3, Array: true, Spec: &volleyv1.JobSpec{}, DependsOn: []*journalv1.Depend{{Job: dep, Type: volleyv1.DependencyType_DEPENDENCY_TYPE_N_TO_N}}}), new(uint64(2))
		}, "DEPENDENCY"},
		{"sequential", func(c *cluster) (uint64, *uint64) {
			return submit(c, &journalv1.Submit{Size: 3, Array: true, Spec: &volleyv1.JobSpec{}, DependsOn: []*journalv1.Depend{{Type: volleyv1.DependencyType_DEPENDENCY_TYPE_SEQUENTIAL}}}), new(uint64(2))
		}, "DEPENDENCY"},
		{"starting", func(c *cluster) (uint64, *uint64) {
			c.node("a", 4)
			id := c.job(1, nil)
			c.plan(false)
			return id, new(uint64(0))
		}, "DISPATCHING"},
		{"under way", func(c *cluster) (uint64, *uint64) {
			c.node("a", 1)
			id := c.job(5, nil)
			c.plan(false)
			c.finish("a", 1, 0, 1, 1)
			c.report("a", &volleyv1.LeaseReport{LeaseId: 1, Started: []uint64{1, 1}})
			return id, nil
		}, "CAPACITY"},
		{"one left", func(c *cluster) (uint64, *uint64) {
			c.node("a", 1)
			id := c.job(2, nil)
			c.plan(false)
			c.report("a", &volleyv1.LeaseReport{LeaseId: 1, Started: []uint64{0, 1}})
			return id, nil
		}, "CAPACITY"},
		{"failed", func(c *cluster) (uint64, *uint64) {
			c.node("a", 4)
			id := c.job(3, nil)
			c.plan(false)
			c.report("a", &volleyv1.LeaseReport{LeaseId: 1, Finished: []uint64{0, 3}, Outcome: []uint32{1, 0, 1}, ExitCode: []uint32{3, 0, 3}})
			return id, nil
		}, "NONE"},
		{"superseded", func(c *cluster) (uint64, *uint64) {
			// Its run was killed; the next one ends the job before the node is given up.
			c.node("a", 3)
			id := c.job(6, nil)
			c.plan(false)
			c.report("a", &volleyv1.LeaseReport{LeaseId: 1, Started: []uint64{0, 3}})
			c.report("a", &volleyv1.LeaseReport{LeaseId: 1, Finished: []uint64{0, 2}, Outcome: []uint32{0, 1}, ExitCode: []uint32{0, 3}})
			c.must(&journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: &journalv1.Cancel{Job: id, Terminate: true, Reason: "Superseded by a later run"}}})
			c.must(&journalv1.Entry{Op: &journalv1.Entry_WorkerLost{WorkerLost: &journalv1.WorkerLost{NodeId: "a", Epoch: 1}}})
			return id, nil
		}, "NONE"},
		{"failed task", func(c *cluster) (uint64, *uint64) {
			c.node("a", 4)
			id := c.job(1, nil)
			c.plan(false)
			c.report("a", &volleyv1.LeaseReport{LeaseId: 1, Finished: []uint64{0, 1}, Outcome: []uint32{4}, ExitCode: []uint32{137}, Reason: []uint32{1}, Reasons: []string{"OutOfMemoryError"}})
			return id, new(uint64(0))
		}, "NONE"},
		{"devices in use", func(c *cluster) (uint64, *uint64) {
			c.hello("gpu-1", 16, cards("gpu-1", 4)...)
			c.hello("gpu-2", 16, cards("gpu-2", 4)...)
			c.job(1, estimated(gpus(3, nil), 40*60_000))
			c.job(1, estimated(gpus(2, nil), 25*60_000))
			id := c.job(1, gpus(4, &volleyv1.GpuRequest{Model: "H200", MemoryBytes: 80 << 30}))
			c.plan(false)
			return id, nil
		}, "CAPACITY"},
		{"devices in use nobody knows how long", func(c *cluster) (uint64, *uint64) {
			c.hello("gpu-1", 16, cards("gpu-1", 2)...)
			c.job(1, gpus(2, nil))
			id := c.job(1, gpus(1, &volleyv1.GpuRequest{ShareMilli: 250, MemoryBytes: 10 << 30}))
			c.plan(false)
			return id, nil
		}, "CAPACITY"},
		{"learning", func(c *cluster) (uint64, *uint64) {
			c.hello("gpu-1", 16, cards("gpu-1", 1)...)
			id := c.job(10, gpus(1, &volleyv1.GpuRequest{Auto: true}))
			c.plan(false)
			return id, new(uint64(5))
		}, "CAPACITY"},
		{"too short to learn", func(c *cluster) (uint64, *uint64) {
			c.hello("gpu-1", 16, cards("gpu-1", 1)...)
			id := c.job(10, gpus(1, &volleyv1.GpuRequest{Auto: true}))
			for i := range uint64(2) {
				c.plan(false)
				c.report("gpu-1", &volleyv1.LeaseReport{
					LeaseId: i + 1, Finished: []uint64{i, 1}, DurationUs: []uint64{100_000}, GpuMs: []uint64{100}, GpuFlags: []uint32{4},
				})
			}
			c.plan(false)
			return id, new(uint64(7))
		}, "CAPACITY"},
		{"learned", func(c *cluster) (uint64, *uint64) {
			c.hello("gpu-1", 16, cards("gpu-1", 1)...)
			id := c.job(10, gpus(1, &volleyv1.GpuRequest{Auto: true}))
			for i := range uint64(3) {
				c.plan(false)
				c.report("gpu-1", &volleyv1.LeaseReport{
					LeaseId: i + 1, Finished: []uint64{i, 1}, DurationUs: []uint64{120_000_000}, GpuPeakMib: []uint64{40_000}, GpuSmMilli: []uint32{300},
				})
			}
			c.plan(false)
			return id, new(uint64(7))
		}, "CAPACITY"},
		{"devices out of use", func(c *cluster) (uint64, *uint64) {
			c.hello("gpu-1", 16, cards("gpu-1", 4)...)
			c.must(cordon("gpu-1", "gpu-1-0", "fan is loud"))
			id := c.job(1, gpus(4, nil))
			c.plan(false)
			return id, nil
		}, "CAPACITY"},
		{"one device out of use", func(c *cluster) (uint64, *uint64) {
			c.hello("gpu-1", 16, cards("gpu-1", 4)...)
			c.must(cordon("gpu-1", "gpu-1-0", "fan is loud"))
			c.job(1, gpus(2, nil))
			id := c.job(1, gpus(2, nil))
			c.plan(false)
			return id, nil
		}, "CAPACITY"},
		{"the only node for it is lost", func(c *cluster) (uint64, *uint64) {
			c.node("a", 2)
			c.node("b", 8)
			c.must(&journalv1.Entry{Op: &journalv1.Entry_WorkerLost{WorkerLost: &journalv1.WorkerLost{NodeId: "b", Epoch: 1}}})
			return c.job(1, cpus2(4)), nil
		}, "CAPACITY"},
		{"no such device", func(c *cluster) (uint64, *uint64) {
			c.hello("gpu-1", 16, cards("gpu-1", 4)...)
			return c.job(1, gpus(1, &volleyv1.GpuRequest{Model: "B200"})), nil
		}, "MISCONFIGURED"},
		{"no MIG", func(c *cluster) (uint64, *uint64) {
			c.hello("gpu-1", 16, cards("gpu-1", 4)...)
			return c.job(1, gpus(1, &volleyv1.GpuRequest{MigProfile: "1g.18gb"})), nil
		}, "MISCONFIGURED"},
		{"too many devices", func(c *cluster) (uint64, *uint64) {
			c.hello("gpu-1", 16, cards("gpu-1", 4)...)
			return c.job(1, gpus(8, nil)), nil
		}, "MISCONFIGURED"},
		{"no GPU", func(c *cluster) (uint64, *uint64) {
			c.node("a", 16)
			return c.job(1, gpus(1, nil)), nil
		}, "MISCONFIGURED"},
		{"kept for devices", func(c *cluster) (uint64, *uint64) {
			c.hello("gpu-1", 16, cards("gpu-1", 4)...)
			c.node("a", 1)
			c.job(1, nil)
			id := c.job(1, nil)
			c.plan(false)
			return id, nil
		}, "CAPACITY"},
		{"no such pool", func(c *cluster) (uint64, *uint64) {
			c.node("a", 1)
			return c.job(1, &volleyv1.JobSpec{Placement: &volleyv1.Placement{Pool: "p", Zone: "z", Labels: []*volleyv1.Label{{Key: "disk", Value: "nvme"}}}}), nil
		}, "MISCONFIGURED"},
		{"pool full", func(c *cluster) (uint64, *uint64) {
			c.node("a", 1)
			c.node("b", 1)
			spec := func() *volleyv1.JobSpec { return &volleyv1.JobSpec{Placement: &volleyv1.Placement{Pool: "p"}} }
			c.job(1, spec())
			id := c.job(1, spec())
			c.plan(false)
			return id, nil
		}, "CAPACITY"},
		{"exclusive", func(c *cluster) (uint64, *uint64) {
			c.node("a", 4)
			c.job(1, nil)
			id := c.job(1, &volleyv1.JobSpec{Resources: &volleyv1.Resources{Exclusive: true}})
			c.plan(false)
			return id, nil
		}, "CAPACITY"},
		{"multinode too large", func(c *cluster) (uint64, *uint64) {
			c.node("a", 4)
			c.node("b", 8)
			return c.multiNode(2, 4, cpus2(2)), nil
		}, "MISCONFIGURED"},
		{"multinode of more nodes than there are", func(c *cluster) (uint64, *uint64) {
			c.node("a", 8)
			return c.multiNode(2, 2, cpus2(2)), nil
		}, "MISCONFIGURED"},
		{"multinode and devices out of use", func(c *cluster) (uint64, *uint64) {
			for _, n := range []string{"gpu-1", "gpu-2"} {
				c.hello(n, 16, cards(n, 4)...)
				c.must(cordon(n, n+"-0", "fan is loud"))
			}
			return c.multiNode(2, 1, gpus(4, nil)), nil
		}, "CAPACITY"},
		{"multinode and a lost node", func(c *cluster) (uint64, *uint64) {
			c.node("a", 8)
			c.node("b", 8)
			c.must(&journalv1.Entry{Op: &journalv1.Entry_WorkerLost{WorkerLost: &journalv1.WorkerLost{NodeId: "b", Epoch: 1}}})
			return c.multiNode(2, 1, cpus2(2)), nil
		}, "CAPACITY"},
		{"multinode first in line", func(c *cluster) (uint64, *uint64) {
			c.node("a", 4)
			c.node("b", 4)
			c.node("c", 4)
			c.job(1, estimated(cpus2(2), 40*60_000))
			c.job(1, estimated(cpus2(4), 25*60_000))
			id := c.multiNode(3, 2, estimated(cpus2(2), 60_000))
			c.plan(false)
			return id, nil
		}, "CAPACITY"},
		{"multinode and nobody knows when", func(c *cluster) (uint64, *uint64) {
			c.node("a", 4)
			c.node("b", 4)
			c.job(1, cpus2(4))
			id := c.multiNode(2, 1, cpus2(3))
			c.plan(false)
			return id, new(uint64(1))
		}, "CAPACITY"},
		{"multinode behind others", func(c *cluster) (uint64, *uint64) {
			c.node("a", 4)
			c.job(9, nil)
			id := c.multiNode(1, 2, cpus2(2))
			c.plan(false)
			return id, nil
		}, "PRIORITY"},
		{"multinode held", func(c *cluster) (uint64, *uint64) {
			c.node("a", 4)
			c.node("b", 4)
			id := c.multiNode(2, 2, nil)
			c.plan(false)
			c.report("b", &volleyv1.LeaseReport{LeaseId: 2, Started: []uint64{2, 2}})
			return id, nil
		}, "DISPATCHING"},
		{"multinode being stopped", func(c *cluster) (uint64, *uint64) {
			c.node("a", 4)
			c.node("b", 4)
			id := c.multiNode(2, 2, nil)
			c.plan(false)
			c.report("b", &volleyv1.LeaseReport{LeaseId: 2, Started: []uint64{2, 2}})
			c.report("b", &volleyv1.LeaseReport{LeaseId: 2, Finished: []uint64{3, 1}, Outcome: []uint32{1}, ExitCode: []uint32{7}, Reason: []uint32{1}, Reasons: []string{"boom"}})
			return id, nil
		}, "DISPATCHING"},
		{"multinode failed", func(c *cluster) (uint64, *uint64) {
			c.node("a", 4)
			id := c.multiNode(1, 2, nil)
			c.plan(false)
			c.report("a", &volleyv1.LeaseReport{LeaseId: 1, Finished: []uint64{0, 2}, Outcome: []uint32{1, 1}, ExitCode: []uint32{9, 7}, DurationUs: []uint64{2e6, 1e6}})
			return id, nil
		}, "NONE"},
		{"rank of a failed multinode", func(c *cluster) (uint64, *uint64) {
			c.node("a", 4)
			id := c.multiNode(1, 2, nil)
			c.plan(false)
			c.report("a", &volleyv1.LeaseReport{LeaseId: 1, Finished: []uint64{1, 1}, Outcome: []uint32{1}, ExitCode: []uint32{7}})
			c.report("a", &volleyv1.LeaseReport{LeaseId: 1, Finished: []uint64{0, 1}, Outcome: []uint32{5}, ExitCode: []uint32{143}})
			return id, new(uint64(0))
		}, "NONE"},
		{"node ends too soon", func(c *cluster) (uint64, *uint64) {
			c.brief("w1", 4, 12)
			return c.job(1, estimated(cpus2(1), 30*minute)), nil
		}, "CAPACITY"},
		{"nodes end too soon", func(c *cluster) (uint64, *uint64) {
			c.brief("w1", 4, 12)
			c.brief("w2", 4, 70)
			return c.job(1, estimated(cpus2(1), 120*minute)), nil
		}, "CAPACITY"},
		{"the other node ends too soon", func(c *cluster) (uint64, *uint64) {
			c.node("a", 1)
			c.brief("w1", 4, 12)
			c.job(1, estimated(cpus2(1), 60*minute))
			c.plan(false)
			id := c.job(1, estimated(cpus2(1), 30*minute))
			c.plan(false)
			return id, nil
		}, "CAPACITY"},
		{"multinode and a node that ends too soon", func(c *cluster) (uint64, *uint64) {
			c.node("a", 4)
			c.brief("w1", 4, 12)
			return c.multiNode(2, 1, estimated(cpus2(2), 30*minute)), nil
		}, "CAPACITY"},
		{"succeeded", func(c *cluster) (uint64, *uint64) {
			c.node("a", 4)
			id := c.job(1, nil)
			c.plan(false)
			c.finish("a", 1, 0, 1, 1)
			return id, nil
		}, "NONE"},
	} {
		tests[strings.ReplaceAll(tt.name, " ", "-")] = explainCase{tt.setUp, tt.tier}
	}
	// The sentences are in testdata/explain; -rewrite writes them. The tier is
	// here, so that it does not change with them.
	seen := 0
	datadriven.RunTest(t, "testdata/explain", func(t *testing.T, d *datadriven.TestData) string {
		tt, ok := tests[d.Cmd]
		if !ok {
			d.Fatalf(t, "there is no case %q", d.Cmd)
		}
		seen++
		c := newCluster(t, Options{})
		id, task := tt.setUp(c)
		r := Explain(c.st, c.st.Job(id), task)
		if got := strings.TrimPrefix(r.GetTier().String(), "WAIT_TIER_"); got != tt.tier {
			t.Errorf("%s: tier %s, want %s", d.Cmd, got, tt.tier)
		}
		return fmt.Sprintf("%s\nremedy: %s\n", r.GetReason(), r.GetRemedy())
	})
	if seen != len(tests) {
		t.Errorf("testdata/explain has %d of %d cases", seen, len(tests))
	}
}

type explainCase struct {
	setUp func(c *cluster) (job uint64, task *uint64)
	tier  string
}

// TestExplainStopped: tasks that were stopped with their job are not listed as failures.
func TestExplainStopped(t *testing.T) {
	t.Parallel()
	for _, exit := range []uint32{0, 3} {
		c := newCluster(t, Options{})
		c.node("a", 3)
		id := c.job(6, nil)
		c.plan(false)
		c.report("a", &volleyv1.LeaseReport{LeaseId: 1, Started: []uint64{1, 2}, Finished: []uint64{0, 1}, Outcome: []uint32{min(exit, 1)}, ExitCode: []uint32{exit}})
		c.must(&journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: &journalv1.Cancel{Job: id, Terminate: true, Reason: "Superseded by a later run"}}})
		c.must(&journalv1.Entry{Op: &journalv1.Entry_WorkerLost{WorkerLost: &journalv1.WorkerLost{NodeId: "a", Epoch: 1}}})
		if list := Explain(c.st, c.st.Job(id), nil).GetFailures(); (len(list) > 0) != (exit > 0) {
			t.Errorf("one ended with %d, the others were stopped: %v", exit, list)
		}
	}
}

// estimated is a job whose user says how long it takes.
func estimated(spec *volleyv1.JobSpec, ms int64) *volleyv1.JobSpec {
	spec.EstimateMs = ms
	return spec
}

func cordon(node, uuid, why string) *journalv1.Entry {
	return &journalv1.Entry{Op: &journalv1.Entry_DeviceCordon{DeviceCordon: &journalv1.DeviceCordon{NodeId: node, Uuid: uuid, Cordon: true, Reason: why}}}
}
