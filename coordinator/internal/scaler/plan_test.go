// SPDX-License-Identifier: Apache-2.0

package scaler

import (
	"fmt"
	"testing"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const planHour = 3_600_000

func sized(cpus, gigabytes, gpus int64) *volleyv1.Resources {
	return &volleyv1.Resources{CpuMilli: cpus * 1000, MemoryBytes: gigabytes << 30, Gpu: gpus}
}

func pricedOffer(name string, cpus int64, price float64) *volleyv1.Offer {
	return &volleyv1.Offer{Name: name, Size: sized(cpus, 4*cpus, 0), PricePerHour: price, Spot: name == "spot"}
}

func hostOffer(name string) *volleyv1.Offer {
	return &volleyv1.Offer{Name: name, Size: sized(2, 8, 0), MaxMachines: 1}
}

func slurmOffers() []*volleyv1.Offer {
	return []*volleyv1.Offer{
		{Name: "cpu", Size: sized(64, 256, 0), Resizable: true, MaxRuntimeMs: planHour},
		{Name: "gpu", Size: sized(32, 256, 4), Resizable: true, MaxRuntimeMs: planHour},
	}
}

func atMost(machines uint32) *volleyv1.Scaling { return &volleyv1.Scaling{MaxMachines: &machines} }

func multiNodeSpec(nodes uint32) *volleyv1.JobSpec {
	return &volleyv1.JobSpec{Run: "work", MultiNode: &volleyv1.MultiNode{Nodes: nodes}}
}

func TestPlanForEmptyPool(t *testing.T) {
	t.Parallel()
	type spec = volleyv1.JobSpec
	gpu := func(r *volleyv1.GpuRequest) *spec {
		return &spec{Resources: &volleyv1.Resources{Gpu: 1, GpuRequest: r}}
	}
	label := func(value string) *spec {
		return &spec{Placement: &volleyv1.Placement{Labels: []*volleyv1.Label{{Key: "disk", Value: value}}}}
	}
	cloud := []*volleyv1.Offer{
		pricedOffer("small", 2, 1), pricedOffer("large", 16, 7),
		{Name: "t4", Size: sized(4, 16, 1), GpuModel: "NVIDIA T4", GpuMemoryBytes: 16 << 30, PricePerHour: 0.5},
		{Name: "a100", Size: sized(8, 64, 1), GpuModel: "NVIDIA A100", GpuMemoryBytes: 80 << 30, PricePerHour: 9, Zone: "b"},
	}
	hosts, slurm := []*volleyv1.Offer{hostOffer("a"), hostOffer("b")}, slurmOffers()
	for name, c := range map[string]struct {
		offers    []*volleyv1.Offer
		scaling   *volleyv1.Scaling
		tasks     uint64
		spec      *spec
		want, why string
	}{
		"cheapest":        {cloud, nil, 18, nil, "large small", "UNSPECIFIED job 1 waits for a machine: pool p is starting 2 machines (large)"},
		"maximum":         {cloud, atMost(2), 1e8, nil, "large large", "at its maximum of 2 machines"},
		"maximum of CPUs": {cloud, &volleyv1.Scaling{MaxCpus: 19}, 99, nil, "large small", "19 CPUs"},
		"maximum of none": {cloud, atMost(0), 1, nil, "", "POOL_LIMIT"},
		"concurrency":     {cloud, nil, 99, &spec{Concurrency: 2}, "small", ""},
		"memory":          {cloud, nil, 1, &spec{Resources: sized(1, 9, 0)}, "large", ""},
		"exclusive":       {cloud, nil, 2, &spec{Resources: &volleyv1.Resources{Exclusive: true}}, "small small", ""},
		"too large":       {cloud, nil, 1, &spec{Resources: sized(17, 0, 0)}, "", "MISCONFIGURED BLOCK_CAUSE_NODE_SIZE job 1 cannot start: pool p has no machine for 17 CPUs; the largest, large, has 16 CPUs"},
		"GPU shares":      {cloud, nil, 5, gpu(&volleyv1.GpuRequest{ShareMilli: 250}), "t4 t4", ""},
		"GPU model":       {cloud, nil, 1, gpu(&volleyv1.GpuRequest{Model: "a100"}), "a100", ""},
		"GPU memory":      {cloud, nil, 1, gpu(&volleyv1.GpuRequest{MemoryBytes: 20 << 30}), "a100", ""},
		"zone":            {cloud, nil, 1, &spec{Placement: &volleyv1.Placement{Zone: "b"}}, "a100", ""},
		"label":           {cloud, nil, 1, label("ssd"), "small", ""},
		"other label":     {cloud, nil, 1, label("tape"), "", "with label disk=tape"},
		"other pool":      {cloud, nil, 1, &spec{Placement: &volleyv1.Placement{Pool: "x"}}, "", "no worker is connected"},
		"budget":          {cloud, &volleyv1.Scaling{BudgetPerDay: new(2.5)}, 99, &spec{EstimateMs: planHour}, "small small", "budget of 2.50"},
		"no offers yet":   {nil, nil, 1, nil, "", "about to start"},
		"slurm":           {slurm, nil, 1000, nil, "cpu:64/0/0 cpu:64/0/0 cpu:64/0/0 cpu:64/0/0", ""},
		"slurm, few":      {slurm, nil, 10, &spec{Resources: sized(1, 2, 0)}, "cpu:8/16/0 cpu:2/4/0", ""},
		"slurm, GPUs":     {slurm, atMost(2), 3, &spec{Resources: sized(4, 8, 1)}, "gpu:8/16/2 gpu:4/8/1", ""},
		"unknown model":   {slurm, nil, 3, gpu(&volleyv1.GpuRequest{Model: "h100"}), "gpu:4/0/1", ""},
		"too long":        {slurm, nil, 1, &spec{EstimateMs: 2 * planHour}, "", "cannot start: pool p has machines for 1h"},
		"checkpoints":     {slurm, nil, 1, &spec{EstimateMs: 2 * planHour, Checkpoint: &volleyv1.Checkpoint{}}, "cpu:1/0/0", ""},
		"hosts":           {hosts, nil, 99, nil, "a b", ""},
		"nodes":           {cloud, nil, 3, multiNodeSpec(3), "3xsmall", "3 machines"},
		"too many nodes":  {cloud, atMost(2), 3, multiNodeSpec(3), "", "cannot hold 3"},
		"nodes on hosts":  {hosts, nil, 2, multiNodeSpec(2), "a b", ""},
		"too few hosts":   {hosts, nil, 3, multiNodeSpec(3), "", "MISCONFIGURED"},
		"fixed launches":  {[]*volleyv1.Offer{{Name: "n", Size: sized(1, 1, 0), MachinesPerLaunch: 4}}, nil, 99, nil, "4xn 4xn", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newPlanWorld(t, c.scaling, c.offers...)
			w.submit(c.tasks, c.spec)
			w.want(c.want)
			for range 2 {
				w.wait(time.Minute)
				w.want("")
			}
			w.wantWhy(1, c.why)
		})
	}
}

func TestPlanIgnoresWorkThatIsHeldBack(t *testing.T) {
	t.Parallel()
	w := newPlanWorld(t, nil, pricedOffer("m", 1, 0))
	w.submit(1, nil)
	w.submit(9, nil, &journalv1.Depend{Job: 1})
	w.want("m")
	w.apply(&journalv1.Entry{Op: &journalv1.Entry_QuotaPut{QuotaPut: &volleyv1.Quota{Subject: state.UserSubject("ann").Proto(), Tasks: new(uint64(3))}}})
	w.submit(9, &volleyv1.JobSpec{Queue: "other"})
	w.want("m m")
	w.apply(&journalv1.Entry{Op: &journalv1.Entry_PoolPut{PoolPut: &volleyv1.Pool{Name: "p", Provider: w.Pools[0].Settings.Provider, Disabled: true}}})
	w.want("")
	w.wait(shortIdleTime)
	w.want("end-l3 end-l2 end-l1")
}

func TestPlanGrowsByOneMachineUnderLimits(t *testing.T) {
	t.Parallel()
	w := newPlanWorld(t, nil, pricedOffer("m", 4, 0))
	w.putLimit(`limit {concurrency: 50}`)
	w.submit(99, &volleyv1.JobSpec{Limits: []*volleyv1.LimitUse{{Name: "db"}}})
	w.want("m")
	w.want("")
	w.join(1, nil)
	w.want("")
	w.wait(shortIdleTime)
	w.want("m")
	w.want("")
	w.apply(&journalv1.Entry{Op: &journalv1.Entry_LeaseUses{LeaseUses: &journalv1.LeaseUses{
		NodeId: "l1", Epoch: 1, Session: w.State.WorkerByNode("l1").Session, Leases: []*volleyv1.LeaseUse{{LeaseId: 1, Slots: 1}},
	}}})
	w.wait(shortIdleTime)
	w.want("end-l2")
}

func TestPlanStartsOnlyWhatLimitsPermit(t *testing.T) {
	t.Parallel()
	const budget = `rates {dimension: "tokens" amount: 100 calendar: CALENDAR_DAY}`
	for usage, want := range map[string]string{
		`concurrency: 9 paused: true}`:                                             "",
		`concurrency: 9} held: 8`:                                                  "",
		`concurrency: 9} held: 3`:                                                  "cpu:3/0/0",
		`concurrency: 9 non_replenishable: true} held: 2 used_up: 6`:               "cpu:1/0/0",
		`zero_concurrency: true}`:                                                  "",
		`concurrency: 9} hold_ms: 3600000`:                                         "",
		`concurrency: 9} next_ms: 5000 rate_states {available: 10 spent_until: 1}`: "cpu:4/0/0",
		`concurrency: 9} rate_states {available: 9}`:                               "",
		`concurrency: 9 shadow: true} rate_states {available: 9}`:                  "cpu:4/0/0",
	} {
		w := newPlanWorld(t, nil, slurmOffers()...)
		w.putLimit("limit {" + budget + usage)
		for range 3 {
			w.submit(2, &volleyv1.JobSpec{Limits: []*volleyv1.LimitUse{{Name: "db", Quantity: 2, Costs: []*volleyv1.Cost{{Dimension: "tokens", Amount: 10}}}}})
		}
		w.want(want)
		w.wantWhy(3, "limit db")
	}
}

func TestPlanEndsMachineThatLimitStalls(t *testing.T) {
	t.Parallel()
	w := newPlanWorld(t, nil, pricedOffer("m", 4, 0))
	w.putLimit(`limit {concurrency: 1}`)
	w.submit(9, &volleyv1.JobSpec{Limits: []*volleyv1.LimitUse{{Name: "db"}}})
	w.want("m")
	w.join(1, nil)
	w.putLimit(`limit {concurrency: 1} held: 1`)
	for range 2 {
		w.want("")
		w.wait(defaultIdleTime)
	}
	w.putLimit(`limit {concurrency: 1 paused: true}`)
	w.want("end-l1")
	w.want("")
}

func TestPlanKeepsOrderOfPools(t *testing.T) {
	t.Parallel()
	w := newPlanWorld(t, nil, pricedOffer("second", 1, 0))
	w.addPool("z", atMost(2), pricedOffer("first", 1, 0))
	w.apply(&journalv1.Entry{Op: &journalv1.Entry_QueuePut{QueuePut: &journalv1.QueuePut{Queue: &volleyv1.Queue{Name: "q", Pools: []string{"z", "p"}}}}})
	w.submit(3, &volleyv1.JobSpec{Queue: "q"})
	w.want("second first first")
	w.want("")
}

func TestPlanPassesStalledQueue(t *testing.T) {
	t.Parallel()
	w := newPlanWorld(t, nil, &volleyv1.Offer{Name: "n", Resizable: true})
	w.addPool("z", nil, pricedOffer("cloud", 1, 1))
	w.submit(5, nil)
	w.want("n:1/0/0 n:1/0/0 n:1/0/0 n:1/0/0")
	for _, l := range w.launches {
		l.State, l.ProviderId, l.Reason, l.ExpectedAt = volleyv1.LaunchState_LAUNCH_STATE_QUEUED, "17", "Priority", w.Now.UnixMilli()+planHour
	}
	w.want("")
	w.wantWhy(1, "queued as 17: Priority; expected in 1h")
	w.wait(2 * queuePatience)
	w.want("cloud")
}

func TestPlanStartsAllHostsOfJobOrNone(t *testing.T) {
	t.Parallel()
	w := newPlanWorld(t, nil, hostOffer("a"), hostOffer("b"))
	w.submit(2, multiNodeSpec(2))
	w.Pools[0].Refused["b"] = Refusal{Reason: "no route"}
	w.want("")
	w.wantWhy(1, "NO_NODES", "was refused b: no route")
	clear(w.Pools[0].Refused)
	w.Pools[0].PausedReason = "3 boots failed"
	w.want("")
	w.wantWhy(1, "MISCONFIGURED", "is paused: 3 boots failed")
	w.Pools[0].PausedReason = ""
	w.want("a b")
	w.join(1, nil)
	w.want("")
	w.wait(time.Hour)
	w.want("")
}

func TestPlanLearnsSize(t *testing.T) {
	t.Parallel()
	w := newPlanWorld(t, nil, &volleyv1.Offer{Name: "m"})
	w.submit(12, nil)
	w.want("m")
	w.want("")
	w.join(1, &volleyv1.Hello{Capacity: sized(4, 4, 0)})
	w.submit(1, &volleyv1.JobSpec{Resources: sized(1, 0, 1)})
	w.want("m m")
	w.wantWhy(2, "MISCONFIGURED")
}

func TestPlanGivesUpOnMachinesThatTakeNothing(t *testing.T) {
	t.Parallel()
	w := newPlanWorld(t, atMost(1), slurmOffers()...)
	w.submit(1, &volleyv1.JobSpec{Resources: sized(1, 0, 1)})
	for n := 1; n <= maxVainRounds; n++ {
		w.want("gpu:1/0/1")
		w.join(n, &volleyv1.Hello{Capacity: sized(1, 1, 0)})
		w.want("")
		w.wait(time.Minute)
		w.want(fmt.Sprint("end-l", n))
	}
	w.want("")
	w.wait(2 * sampleLife)
	w.want("")
	w.wantWhy(1, "MISCONFIGURED", "took none of its tasks")
}

func TestPlanStartsNothingForWorkThatEndsSooner(t *testing.T) {
	t.Parallel()
	w := newPlanWorld(t, atMost(1), pricedOffer("m", 1, 0))
	w.submit(3, nil)
	w.want("m")
	w.wait(time.Minute)
	w.join(1, nil)
	w.want("")
	w.finish("l1", 0, time.Millisecond)
	w.Pools[0].Settings.Scaling = nil
	w.want("")
	if ready := w.State.Job(1).Ready(); ready > 0 {
		t.Fatalf("%d tasks are not in the backlog", ready)
	}
	w.report("l1", &volleyv1.LeaseReport{Started: []uint64{1, 1}})
	w.wait(2 * time.Minute)
	w.want("m")
}

func TestPlanReplacesMachinesThatEnd(t *testing.T) {
	t.Parallel()
	w := newPlanWorld(t, atMost(1), pricedOffer("m", 1, 0))
	w.submit(2, nil)
	w.want("m")
	w.join(1, &volleyv1.Hello{Machine: &volleyv1.Machine{LeftMs: planHour}})
	w.want("")
	w.wait(40 * time.Minute)
	w.finish("l1", 0, 40*time.Minute)
	w.Pools[0].Settings.Scaling = nil
	w.want("m")
	w.join(2, &volleyv1.Hello{Machine: &volleyv1.Machine{Going: true}})
	w.want("m")
}

func TestPlanEndsWithTaskThatOutlastsMachines(t *testing.T) {
	t.Parallel()
	w := newPlanWorld(t, nil, slurmOffers()...)
	w.submit(1, nil)
	for n, node := range []string{"l1", "l2"} {
		w.want("cpu:1/0/0")
		w.join(n+1, &volleyv1.Hello{Machine: &volleyv1.Machine{LeftMs: planHour}})
		w.want("")
		w.report(node, &volleyv1.LeaseReport{Started: []uint64{0, 1}})
		w.wait(59 * time.Minute)
		w.report(node, &volleyv1.LeaseReport{Preempted: []uint64{0, 1}, Moved: []uint64{0, 1}})
		w.endLaunch(node)
	}
	w.want("")
	w.wantWhy(1, "has failed", "longer than a machine of pool p lives")
}

func TestPlanKeepsMinimum(t *testing.T) {
	t.Parallel()
	w := newPlanWorld(t, &volleyv1.Scaling{MinCpus: 3, MaxMachines: new(uint32(2)), BudgetPerDay: new(9.0)}, pricedOffer("small", 2, 1), pricedOffer("large", 8, 5))
	w.want("small small")
	w.join(1, nil)
	w.join(2, nil)
	w.want("")
	w.wait(time.Hour)
	w.want("")
	w.submit(1, &volleyv1.JobSpec{Resources: sized(8, 0, 0)})
	w.want("end-l2 end-l1")
	w.want("large")
	w.Pools[0].CostLastDay = 8.95
	w.want("stop-l3")
	w.want("")
	w.wantWhy(1, "has spent 8.95")
}

func TestPlanNoticesTasksBetweenTwoPlans(t *testing.T) {
	t.Parallel()
	w := newPlanWorld(t, nil, pricedOffer("m", 1, 0))
	w.submit(1, nil)
	w.want("m")
	w.join(1, nil)
	w.want("")
	w.wait(time.Hour)
	w.finish("l1", 0, time.Hour)
	w.want("")
	w.wait(defaultIdleTime)
	w.want("end-l1")
}

func TestPlanGivesEachImageItsPods(t *testing.T) {
	t.Parallel()
	w := newPlanWorld(t, nil, &volleyv1.Offer{Name: "pod", Size: sized(8, 8, 0), FixedImage: true})
	for _, name := range []string{"a", "b", "a"} {
		image := &volleyv1.Image{Name: name, Repository: "example.test/" + name, Digest: "sha256:" + name, Variants: []*volleyv1.ImageVariant{{Platform: "linux/amd64"}}}
		w.submit(1, &volleyv1.JobSpec{Container: &volleyv1.Container{Image: image}})
	}
	w.submit(1, nil)
	w.want("pod pod pod")
	w.want("")
}

func TestPlanMeetsDeadline(t *testing.T) {
	t.Parallel()
	w := newPlanWorld(t, nil, pricedOffer("dear", 1, 1), pricedOffer("spot", 1, 0.3))
	w.submit(1, &volleyv1.JobSpec{EstimateMs: 10 * planHour, Checkpoint: &volleyv1.Checkpoint{}, Deadline: &volleyv1.Deadline{AfterMs: 15 * planHour}})
	w.want("spot")
	w.endLaunch("l1")
	w.Pools[0].Refused["spot"] = Refusal{Reason: "none left"}
	w.wait(3 * time.Hour)
	w.want("")
	w.wantWhy(1, "UNSPECIFIED", "waits for a Spot machine")
	w.wait(time.Hour)
	w.want("dear")
	w.join(2, nil)
	w.want("")
	w.report("l2", &volleyv1.LeaseReport{Started: []uint64{0, 1}})
	w.wait(3 * time.Hour)
	clear(w.Pools[0].Refused)
	w.want("") // nothing is saved
	w.report("l2", &volleyv1.LeaseReport{Saved: []uint64{0, 1}, SavedNumber: []uint64{1}, SavedMs: []int64{w.Now.UnixMilli()}})
	w.want("spot")
	w.want("")
	w.join(3, nil)
	w.want("stop-l2")
}

func TestPlanFallsBackAtOnceWithoutDeadline(t *testing.T) {
	t.Parallel()
	w := newPlanWorld(t, nil, pricedOffer("dear", 1, 1), pricedOffer("spot", 1, 0.3))
	w.Pools[0].Refused["spot"] = Refusal{Reason: "none left"}
	w.submit(1, &volleyv1.JobSpec{EstimateMs: planHour})
	w.want("dear")
}

func BenchmarkPlan(b *testing.B) {
	for _, machines := range []uint32{10, 1000} {
		b.Run(fmt.Sprint("classes=10000/offers=200/max=", machines), func(b *testing.B) {
			var offers []*volleyv1.Offer
			for i := range int64(200) {
				offers = append(offers, &volleyv1.Offer{Name: fmt.Sprint(i), Size: sized(2+i/2, 16+i, i%4/3*4), GpuModel: "A100", Spot: i%3 == 0, PricePerHour: float64(i + 1)})
			}
			w := newPlanWorld(b, atMost(machines), offers...)
			for i := range int64(10_000) {
				w.submit(20, &volleyv1.JobSpec{Resources: &volleyv1.Resources{CpuMilli: 1000 + i, MemoryBytes: 1 << 30, Gpu: i % 5 / 4}})
			}
			b.ReportAllocs()
			for b.Loop() {
				if len(Plan(w.Input).Start) == 0 {
					b.Fatal("nothing starts")
				}
			}
		})
	}
}

func TestPlanFillsMachinesOfFixedSize(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		option string
		tasks  uint64
		gpus   int64
		want   string
	}{{"--exclusive", 32, 0, "cpu:32/32/0"}, {"-c64", 70, 0, "cpu:64/64/0 cpu:6/6/0"}, {"--gres=gpu:4", 4, 1, "gpu:4/4/4"}} {
		w := newPlanWorld(t, nil, slurmOffers()...)
		w.Pools[0].Settings.Provider = slurmSettings("")
		w.Pools[0].Settings.Provider.GetSlurm().Options = []string{tt.option}
		w.submit(tt.tasks, &volleyv1.JobSpec{Resources: sized(1, 1, tt.gpus)})
		w.want(tt.want)
		w.want("")
	}
}

func TestPlanGivesUpJobWhoseLaunchesNeverStart(t *testing.T) {
	t.Parallel()
	w := newPlanWorld(t, nil, slurmOffers()...)
	w.submit(3, multiNodeSpec(3))
	for i := range maxVainRounds {
		w.want("3xcpu:1/0/0")
		w.want("")
		change := &journalv1.LaunchChange{Id: w.launches[i].Id, State: launchEnding, Failed: true, ProviderId: "7", Reason: "PartitionNodeLimit"}
		w.apply(&journalv1.Entry{Op: &journalv1.Entry_LaunchChange{LaunchChange: change}})
		w.endLaunch(change.Id)
	}
	w.want("")
	w.wantWhy(1, "cannot start", "PartitionNodeLimit")
}
