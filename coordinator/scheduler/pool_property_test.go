// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

var poolSeeds = flag.Uint64("pool-seeds", 6, "how many random clusters TestPoolsKeepTheirRules runs")

// poolOracle changes pools and queues at random, and checks grants against its own copy of the settings.
type poolOracle struct {
	*preemptCluster
	r     *rand.Rand
	pools map[string]*volleyv1.Pool
	// last is the use before the previous decision.
	last map[string][2]uint64
	// atLimit and queued count grants that filled a limit, and those that were queued for a slot.
	atLimit, queued int
}

var oraclePools = []string{"x", "y", "p", state.BuiltInPool}

func drawOne[T any](r *rand.Rand, of ...T) T { return of[r.IntN(len(of))] }

// use sums up the thousandths of CPUs and GPUs by pool.
func (o *poolOracle) use() map[string][2]uint64 {
	use := map[string][2]uint64{}
	for _, l := range o.leases() {
		need := l.Need()
		if has := o.st.Worker(l.Worker).Capacity; need.Exclusive {
			need.CPUMilli, need.GPU, need.Share = has.CPUMilli, has.GPU, state.WholeDevice
		}
		sum := use[l.Pool()]
		use[l.Pool()] = [2]uint64{sum[0] + l.Slots()*uint64(need.CPUMilli), sum[1] + l.Slots()*uint64(need.GPU)*uint64(need.Share)}
	}
	return use
}

// checkLimits checks that use has not grown beyond a limit since the last call.
func (o *poolOracle) checkLimits() {
	now := o.use()
	for name, p := range o.pools {
		for i, most := range []*uint64{p.MaxCpuMilli, p.MaxGpuMilli} {
			if most == nil || now[name][i] <= o.last[name][i] {
				continue
			}
			if o.atLimit += b2i(now[name][i] == *most); now[name][i] > *most {
				o.tb.Fatalf("pool %v holds %v, after %v", p, now[name], o.last[name])
			}
		}
	}
	o.last = now
}

func (o *poolOracle) checkGrant(job uint64, field, node string) {
	j, w := o.st.Job(job), o.st.WorkerByNode(node)
	named, ofQueue := j.Spec.GetPlacement().GetPool(), o.st.Queue(j.Spec.GetQueue()).GetPools()
	pool := cmp.Or(field, named, state.BuiltInPool)
	isMember := pool == state.BuiltInPool || pool == w.Pool() ||
		slices.ContainsFunc(o.pools[pool].GetNodes(), func(name string) bool { return strings.HasPrefix(node, strings.TrimSuffix(name, "*")) })
	if !isMember || o.pools[pool].GetDisabled() || named != "" && pool != named || len(ofQueue) > 0 && !slices.Contains(ofQueue, pool) {
		o.tb.Fatalf("job %d with pool %q and pools %v is granted on %s in %s: %v", job, named, ofQueue, node, pool, o.pools[pool])
	}
	if cause := BlockCauseOf(o.st, j); cause != notBlocked {
		o.tb.Fatalf("job %d is granted, and blocked by %v", job, cause)
	}
}

func (o *poolOracle) see(e *journalv1.Entry) {
	o.checkLimits()
	if g := e.GetGrant(); g != nil {
		o.checkGrant(g.GetJob(), g.GetPool(), g.GetNodeId())
		o.queued += b2i(g.GetBehind() != 0)
	}
	for _, m := range e.GetGangGrant().GetMembers() {
		o.checkGrant(e.GetGangGrant().GetJob(), e.GetGangGrant().GetPool(), m.GetNodeId())
	}
}

func (o *poolOracle) changePool() {
	p := &volleyv1.Pool{Name: drawOne(o.r, oraclePools...), Disabled: o.r.IntN(10) == 0}
	if p.GetName() != state.BuiltInPool {
		p.Nodes = drawOne(o.r, []string{"*"}, []string{"*"}, []string{"a*"}, []string{"a0", "b1"}, nil)
	}
	if o.r.IntN(4) > 0 {
		p.MaxCpuMilli = new(drawOne[uint64](o.r, 1000, 3000, 4000, 8000))
	}
	if o.r.IntN(3) == 0 {
		p.MaxGpuMilli = new(drawOne[uint64](o.r, 0, 500, 2000))
	}
	o.pools[p.GetName()] = p
	o.do(&journalv1.Entry{Op: &journalv1.Entry_PoolPut{PoolPut: p}})
}

func (o *poolOracle) changeQueue() {
	pools := slices.Clone(oraclePools)
	o.r.Shuffle(len(pools), func(i, k int) { pools[i], pools[k] = pools[k], pools[i] })
	o.setPools(drawOne(o.r, "low", "low", "urgent", "top"), pools[:o.r.IntN(4)]...)
}

func (o *poolOracle) submitRandom() {
	r := o.r
	user, queue := drawOne(r, "ann", "ann", "bob", "cy"), drawOne(r, "low", "low", "urgent", "top")
	spec, size := cpus2(int64(1+r.IntN(2)*r.IntN(4))), uint64(1+r.IntN(8))
	switch r.IntN(10) {
	case 0:
		spec = withGPUs(1, uint32(500*r.IntN(2)))
	case 1:
		spec.Resources.Exclusive = true
	case 2, 3:
		spec.MultiNode, size = &volleyv1.MultiNode{ShareWorkers: r.IntN(2) == 0}, 2+r.Uint64N(2)
	case 4:
		for range 3 * minShortJobs {
			o.submit(user, queue, 1, cpus2(1))
		}
	case 5:
		spec.Placement = &volleyv1.Placement{Pool: drawOne(r, oraclePools...)}
		if pools := o.st.Queue(queue).GetPools(); len(pools) > 0 {
			spec.Placement.Pool = drawOne(r, pools...)
		}
	}
	o.submit(user, queue, size, spec)
}

// endSome ends about half of the tasks that run, after a millisecond.
func (o *poolOracle) endSome() {
	for _, l := range o.leases() {
		for _, t := range slices.Collect(o.st.TasksOf(l)) {
			if o.r.IntN(2) == 0 {
				o.send(l, &volleyv1.LeaseReport{Finished: []uint64{t.Index, 1}, StartMs: []int64{t.Started}, DurationUs: []uint64{1000}})
			}
		}
	}
}

func (o *poolOracle) planAndStart(all bool) {
	o.now += searchAgainMS
	o.p.EnablePrefetch()
	o.decide(all)
	o.checkLimits()
	for _, l := range o.leases() {
		for i := range l.Unstarted(l.Remaining()).All() {
			if !l.Queued() && l.Running() < l.Parallel {
				o.send(l, &volleyv1.LeaseReport{Started: []uint64{i, 1}})
			}
		}
	}
	for _, c := range o.st.Classes() {
		j := o.st.Job(c.Jobs()[0])
		r := Explain(o.st, j, nil)
		if all && len(o.leases()) == 0 && r.GetBlockCause() == notBlocked && !j.Shape.Exclusive { // what those count depends on the node
			o.tb.Fatalf("in an idle cluster: %v", r)
		}
	}
}

// TestPoolsKeepTheirRules: whatever changes, tasks start only in their pools and within the limits, and in the end
// all jobs have run that are not blocked.
func TestPoolsKeepTheirRules(t *testing.T) {
	t.Parallel()
	atLimit, queued := 0, 0
	for seed := range *poolSeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			o := &poolOracle{preemptCluster: newPreemptCluster(t), r: rand.New(rand.NewPCG(seed, 2)), pools: map[string]*volleyv1.Pool{}}
			o.before = o.see
			o.putPolicy(&volleyv1.SharePolicy{MinRunMs: new(int64(0))})
			for _, name := range []string{"a0", "a1", "b0", "b1"} {
				h := &volleyv1.Hello{NodeId: name, Name: name, Epoch: 1, KnowsQueuedLeases: true, Capacity: &volleyv1.Resources{CpuMilli: drawOne[int64](o.r, 2000, 4000)}}
				if name[0] == 'b' {
					h.Pool = "p"
				}
				if o.r.IntN(3) == 0 {
					h.Devices = []*volleyv1.Device{device(name+"g", "A100")}
				}
				o.do(&journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: h}}})
			}
			for range 4 {
				o.changePool()
				o.changeQueue()
			}
			for range 60 {
				drawOne(o.r, o.changePool, o.changeQueue, o.submitRandom, o.submitRandom, o.obeyAll, o.obeyAll, o.endSome, o.endSome, o.endSome, o.endSome)()
				if o.r.IntN(40) == 0 {
					o.changeLeader()
				}
				o.planAndStart(o.r.IntN(3) == 0)
			}
			for rounds := 0; rounds < 3 || len(o.leases()) > 0; rounds++ {
				if rounds == 1000 {
					l := o.leases()[0]
					t.Fatalf("the jobs do not end: lease %d has %d tasks, of which %d run and %d are asked back", l.ID, l.Remaining(), l.Running(), l.AskedBack())
				}
				o.obeyAll()
				o.endSome()
				o.planAndStart(true)
			}
			atLimit, queued = atLimit+o.atLimit, queued+o.queued
		})
	}
	if t.Logf("%d grants filled a limit, %d were queued", atLimit, queued); !t.Failed() && min(atLimit, queued) < int(*poolSeeds) {
		t.Error("too few for a test")
	}
}
