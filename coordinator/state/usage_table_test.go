// SPDX-License-Identifier: Apache-2.0

package state

import (
	"bytes"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// usageMidnight begins day 0 of a usageCluster, in Unix milliseconds.
const usageMidnight = 20_000 * DayMS

func usageMark() *journalv1.Entry {
	return &journalv1.Entry{Op: &journalv1.Entry_UsageMark{UsageMark: &journalv1.UsageMark{}}}
}

// usageCluster has one node with 8 CPUs and the GPUs A, A, A and B, at 8 an hour. Its times are in hours.
type usageCluster struct {
	t *testing.T
	// reread goes through a snapshot before each entry but marks, and must stay equal to state.
	state, reread *State
	now           int64
	session       uint64
}

func snapshotBytesOf(t *testing.T, s *State) []byte {
	t.Helper()
	var b bytes.Buffer
	if err := s.Freeze().Write(&b); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func (c *usageCluster) apply(e *journalv1.Entry) {
	c.t.Helper()
	e.TimeMs = c.now
	if e.GetUsageMark() == nil {
		var err error
		c.reread, err = Read(bytes.NewReader(snapshotBytesOf(c.t, c.reread)))
		if err != nil {
			c.t.Fatal(err)
		}
	}
	mustApplyEntry(c.t, c.state, e)
	mustApplyEntry(c.t, c.reread, e)
}

// leadUntil lets time pass under a leader.
func (c *usageCluster) leadUntil(hour int64) {
	for c.now < usageMidnight+hour*hourMS {
		c.now += usageMarkMS
		c.apply(usageMark())
	}
}

// returnAt lets time pass without one.
func (c *usageCluster) returnAt(hour int64) {
	c.now = usageMidnight + hour*hourMS
	c.apply(usageMark())
}

func (c *usageCluster) hello(h *volleyv1.Hello) {
	c.session++
	h.NodeId = "n"
	h.Epoch = 1
	h.Capacity = &volleyv1.Resources{CpuMilli: 8000, Gpu: 4}
	h.Machine = &volleyv1.Machine{PricePerHour: 8}
	for n, model := range []string{"A", "A", "A", "B"} {
		h.Devices = append(h.Devices, &volleyv1.Device{Uuid: fmt.Sprint("GPU-", n), Name: model, MemoryBytes: 1 << 30})
	}
	c.apply(&journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: h}}})
}

func (c *usageCluster) submit(size uint64, spec *volleyv1.JobSpec) {
	spec.Name = "j"
	spec.Command = []string{"true"}
	c.apply(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: size, Array: spec.GetMultiNode() == nil, User: "ann", Spec: spec}}})
}

// grant submits a job, and gives all its tasks to one slot.
func (c *usageCluster) grant(size uint64, need *volleyv1.Resources, devices ...uint32) {
	c.submit(size, &volleyv1.JobSpec{Resources: need})
	c.apply(&journalv1.Entry{Op: &journalv1.Entry_Grant{Grant: &journalv1.Grant{NodeId: "n", Job: 1, Attempt: 1, Parallel: 1, Runs: []uint64{0, size}, Devices: devices}}})
}

func (c *usageCluster) startOnGPU() {
	c.grant(1, &volleyv1.Resources{Gpu: 1}, 0)
	c.report(&volleyv1.LeaseReport{Started: []uint64{0, 1}})
}

func (c *usageCluster) report(lr *volleyv1.LeaseReport) {
	lr.LeaseId = 1
	report := &volleyv1.Report{Seq: 1, Leases: []*volleyv1.LeaseReport{lr}}
	c.apply(&journalv1.Entry{Op: &journalv1.Entry_WorkerReport{WorkerReport: &journalv1.WorkerReport{NodeId: "n", Epoch: 1, Session: c.session, Report: report}}})
}

// finish reports a task that has kept a quarter of each GPU busy, and one CPU.
func (c *usageCluster) finish(task uint64, start int64, hours uint64) {
	c.report(&volleyv1.LeaseReport{
		Finished: []uint64{task, 1}, StartMs: []int64{usageMidnight + start*hourMS}, DurationUs: []uint64{hours * hourMS * 1000},
		CpuMs: []uint64{hours * hourMS}, GpuUtilizationMilli: []uint32{250},
	})
}

func (c *usageCluster) describeDays() string {
	sums := newUsageTable(c.state)
	for key, days := range c.state.Usage().Days(c.now) {
		for n := range days {
			sums.seriesOf(key).addToDay(&days[n])
		}
	}
	var lines []string
	for _, s := range sums.sortedSeries() {
		for _, day := range s.days {
			words := []string{fmt.Sprintf("%s@%d", s.key.GPUModel, day.Day-usageMidnight/DayMS)}
			day.Amounts[WaitedMS] *= 1000
			day.Amounts[AttemptsStarted] *= hourMS * 1000
			for n, name := range []string{"gpu", "measured", "busy", "cpu", "cpubusy", "waited", "attempts"} {
				if day.Amounts[n] > 0 {
					words = append(words, fmt.Sprint(name, "=", float64(day.Amounts[n])/(hourMS*1000)))
				}
			}
			if day.Cost > 0 {
				words = append(words, fmt.Sprint("cost=", day.Cost))
			}
			lines = append(lines, strings.Join(words, " "))
		}
	}
	return strings.Join(lines, "; ")
}

func TestDailyTotals(t *testing.T) {
	t.Parallel()
	const unmeasuredHour = "A@0 gpu=1 cpu=1 attempts=1 cost=2"
	const measuredHour = "A@0 gpu=1 measured=1 busy=0.25 cpu=1 cpubusy=1 attempts=1 cost=2"
	hour := &volleyv1.InterruptedAttempt{LeaseId: 1, Count: 1, StartMs: usageMidnight + 20*hourMS, DurationUs: hourMS * 1000, CpuMs: hourMS, GpuUtilizationMilli: 250}
	for _, tc := range []struct {
		name, want string
		story      func(c *usageCluster) // begins at hour 20
	}{
		{"still running, across midnight", "A@0 gpu=4 cpu=4 attempts=1 cost=8; A@1 gpu=1 cpu=1 cost=2", func(c *usageCluster) {
			c.startOnGPU()
			c.leadUntil(25)
		}},
		{"half a GPU, purged", "A@0 gpu=1 measured=1 busy=0.5 cpu=2 cpubusy=2 attempts=1 cost=2", func(c *usageCluster) {
			c.grant(1, &volleyv1.Resources{Gpu: 1, GpuRequest: &volleyv1.GpuRequest{ShareMilli: 500}}, 0)
			c.leadUntil(22)
			c.finish(0, 20, 2)
			c.apply(&journalv1.Entry{Op: &journalv1.Entry_Purge{Purge: &journalv1.Purge{Jobs: []uint64{1}}}})
		}},
		{"two models", "A@0 gpu=2 measured=2 busy=0.5 cpu=1 cpubusy=1 attempts=1 cost=4; B@0 gpu=2 measured=2 busy=0.5 cpu=1 cpubusy=1 cost=4", func(c *usageCluster) {
			c.grant(1, &volleyv1.Resources{Gpu: 2}, 2, 3)
			c.leadUntil(22)
			c.finish(0, 20, 2)
		}},
		{"a wait on the worker, and a repeated report", "@0 cpu=8 cpubusy=4 waited=1 attempts=2 cost=8; @1 cpu=2 cpubusy=1 cost=2", func(c *usageCluster) {
			c.grant(2, &volleyv1.Resources{CpuMilli: 2000})
			c.leadUntil(21)
			c.finish(0, 20, 1)
			c.finish(0, 20, 1)
			c.leadUntil(25)
			c.finish(1, 21, 4)
		}},
		{"tasks that share a process", "@0 cpu=1 attempts=4 cost=1", func(c *usageCluster) {
			c.grant(4, nil)
			c.report(&volleyv1.LeaseReport{Started: []uint64{0, 4}})
			c.leadUntil(21)
		}},
		{"cancelled before it starts", "h200@0 waited=12; h200@1 waited=3", func(c *usageCluster) {
			c.submit(3, &volleyv1.JobSpec{Resources: &volleyv1.Resources{Gpu: 1, GpuRequest: &volleyv1.GpuRequest{Model: "H200"}}})
			c.leadUntil(25)
			c.apply(&journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: &journalv1.Cancel{Job: 1}}})
			c.leadUntil(26)
		}},
		{"ranks that have a node to themselves", "A@0 gpu=4 measured=4 busy=0.5 cpu=8 cpubusy=2 attempts=2 cost=8; any@0 waited=2", func(c *usageCluster) {
			c.submit(2, &volleyv1.JobSpec{Resources: &volleyv1.Resources{Gpu: 1, Exclusive: true}, MultiNode: &volleyv1.MultiNode{Nodes: 1, RanksPerNode: 2}})
			c.leadUntil(21)
			members := []*journalv1.GangMember{{NodeId: "n", Numbers: []uint32{0}, Devices: []uint32{0, 1}}}
			c.apply(&journalv1.Entry{Op: &journalv1.Entry_GangGrant{GangGrant: &journalv1.GangGrant{Job: 1, Attempt: 1, Nodes: 1, Members: members}}})
			c.leadUntil(22)
			c.finish(1, 21, 1)
			c.finish(0, 21, 1)
		}},
		{"lost node", unmeasuredHour + "; any@0 waited=1", func(c *usageCluster) {
			c.startOnGPU()
			c.leadUntil(22)
			c.apply(&journalv1.Entry{Op: &journalv1.Entry_WorkerLost{WorkerLost: &journalv1.WorkerLost{NodeId: "n", Epoch: 1, SilentMs: hourMS}}})
			c.leadUntil(23)
		}},
		{"preempted on an old worker", unmeasuredHour, func(c *usageCluster) {
			c.startOnGPU()
			c.leadUntil(22)
			c.report(&volleyv1.LeaseReport{Preempted: []uint64{0, 1}, PreemptedAgoMs: []uint64{hourMS}})
		}},
		{"preempted, with wrong measurements beside", measuredHour, func(c *usageCluster) {
			c.startOnGPU()
			c.leadUntil(22)
			measured := []*volleyv1.InterruptedAttempt{{LeaseId: 2, Count: 1}, {LeaseId: 1, First: math.MaxUint64, Count: 1}, {LeaseId: 1, DurationUs: 9}, hour, hour}
			c.report(&volleyv1.LeaseReport{Preempted: []uint64{0, 1}, Interrupted: measured})
		}},
		{"started and preempted without a leader", measuredHour, func(c *usageCluster) {
			c.grant(1, &volleyv1.Resources{Gpu: 1}, 0)
			c.returnAt(50)
			c.hello(&volleyv1.Hello{Interrupted: []*volleyv1.InterruptedAttempt{hour}})
			c.hello(&volleyv1.Hello{Interrupted: []*volleyv1.InterruptedAttempt{hour}})
		}},
		{"running through an outage", "A@0 gpu=3 cpu=3 attempts=1 cost=6", func(c *usageCluster) {
			c.startOnGPU()
			c.returnAt(23)
			c.hello(&volleyv1.Hello{Held: []*volleyv1.HeldLease{{LeaseId: 1, Unfinished: []uint64{0, 1}, Running: []uint64{0, 1}}}})
		}},
		{"died in the first of two outages", unmeasuredHour, func(c *usageCluster) {
			c.startOnGPU()
			c.leadUntil(21)
			c.returnAt(100)
			c.returnAt(200)
			c.hello(&volleyv1.Hello{})
		}},
		{"an old backup", "@0 waited=1; " + unmeasuredHour, func(c *usageCluster) {
			c.startOnGPU()
			c.submit(1, &volleyv1.JobSpec{})
			c.leadUntil(21)
			c.now += 7 * DayMS
			c.apply(&journalv1.Entry{Op: &journalv1.Entry_SkipNumbers{SkipNumbers: &journalv1.SkipNumbers{}}})
		}},
		{"a clock that is ahead", measuredHour, func(c *usageCluster) {
			c.startOnGPU()
			c.leadUntil(21)
			c.finish(0, 9000, 1)
		}},
		{"a clock that is behind", measuredHour, func(c *usageCluster) {
			c.startOnGPU()
			c.leadUntil(21)
			c.finish(0, -9000, 1)
		}},
		{"started before the upgrade", "@0 waited=1; " + measuredHour, func(c *usageCluster) {
			*c = usageCluster{t: c.t, state: New(), reread: New(), now: c.now}
			c.hello(&volleyv1.Hello{})
			c.startOnGPU()
			c.submit(1, &volleyv1.JobSpec{})
			c.returnAt(22)
			c.leadUntil(23)
			c.finish(0, 20, 3)
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			c := &usageCluster{t: t, state: New(), reread: New()}
			c.returnAt(20)
			c.hello(&volleyv1.Hello{})
			tc.story(c)
			if diff := cmp.Diff(tc.want, c.describeDays()); diff != "" {
				t.Error(diff)
			}
			if !bytes.Equal(snapshotBytesOf(t, c.state), snapshotBytesOf(t, c.reread)) {
				t.Error("snapshots have changed the state")
			}
		})
	}
}

// Twenty users each have three rows on every day of five years.
func TestDailyTotalsStaySmall(t *testing.T) {
	t.Parallel()
	const hourUS = hourMS * 1000
	s := New()
	mustApplyEntry(t, s, usageMark())
	for user := range 20 {
		for model, day := range map[string]UsageDay{
			"NVIDIA H200": {Amounts: [usageAmounts]uint64{96 * hourUS, 96 * hourUS, 70 * hourUS, 800 * hourUS, 300 * hourUS, 0, 200}, Cost: 312.7},
			"":            {Amounts: [usageAmounts]uint64{CPUHeldUS: 500 * hourUS, 400 * hourUS, 90 * hourMS, 50_000}, Cost: 20.1},
			anyGPUModel:   {Amounts: [usageAmounts]uint64{WaitedMS: 900 * hourMS}},
		} {
			for n := range int64(5 * 365) {
				day.Day = usageMidnight/DayMS + n
				s.usage.seriesOf(UsageKey{fmt.Sprint("user", user), "vision", "default", model}).addToDay(&day)
			}
		}
	}
	size := len(snapshotBytesOf(t, s))
	t.Logf("the snapshot has %d bytes", size)
	if size > 4e6 {
		t.Error("want at most 4 MB")
	}
}
