// SPDX-License-Identifier: Apache-2.0

package scaler

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/volley-batch/volley/coordinator/internal/provider"
	"github.com/volley-batch/volley/coordinator/scheduler"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/spotpolicy"
	"github.com/volley-batch/volley/internal/job/builtin"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	defaultIdleTime = 30 * time.Second
	// shortIdleTime is for launches that are queued or in the way. It bridges the gap between two steps of a flow.
	shortIdleTime = 5 * time.Second
	// A machine starts only if the budget pays for all machines for leastPaidTime, and all end when it
	// would last less than stoppingTime.
	leastPaidTime, stoppingTime = 10 * time.Minute, time.Minute
	// maxStartsPerPlan bounds the work of one Plan for a pool, and maxForecastStarts that of a forecast.
	maxStartsPerPlan, maxForecastStarts = 256, 10_000
)

// poolPlan is one pool during a Plan.
type poolPlan struct {
	PoolInput
	state  *state.State
	limits scheduler.LimitUsage
	now    int64
	memory *poolMemory
	zone   string
	labels []*volleyv1.Label
	kinds  []*machineKind
	traits provider.Traits
	// rentsMachines says that the machines cost money, and are not there anyway.
	rentsMachines bool
	isForecast    bool
	mostStarts    int
	// launches are those that stay, the oldest first, and then the planned ones.
	launches []*plannedLaunch
	// sharing are the other pools whose workers also belong to this one, on the hosts that both name.
	sharing []*poolPlan
	// total includes launches that are ending, staying does not.
	total, staying, most fleetSize
	// bootTime is that of the latest machine; 0: none has joined yet.
	bootTime time.Duration
	// isCrowded: work waits because other machines use up the maximum.
	isCrowded bool
	// deferredWork is how long the work that waits for Spot machines would take the whole pool.
	deferredWork time.Duration
	// options is the buffer of the current bid.
	options []option
	starts  []Starting
	ends    []Ending
}

// plannedLaunch is a launch that exists or is about to start.
type plannedLaunch struct {
	*volleyv1.Launch
	*launchMemory
	kind machineKind
	// workers are connected. rooms has the machines that take work or will.
	workers  []*state.Worker
	rooms    []machineRoom
	cpuMilli int64
	isEnding bool
}

// machineRoom is what the plan has left of a machine. Its worker is nil until the first need has been predicted on it.
type machineRoom struct {
	worker *state.Worker
	state.Room
}

func (l *plannedLaunch) isComing() bool {
	return l.GetState() < volleyv1.LaunchState_LAUNCH_STATE_RUNNING
}

type fleetSize struct {
	machines, cpuMilli int64
	pricePerHour       float64
}

// with returns the size with a launch (sign 1) or without it (-1).
func (f fleetSize) with(l *plannedLaunch, sign int64) fleetSize {
	n := sign * int64(l.GetMachines())
	return fleetSize{f.machines + n, f.cpuMilli + n*l.cpuMilli, f.pricePerHour + float64(n)*l.GetOffer().GetPricePerHour()}
}

func newPoolPlan(in Input, pool PoolInput) *poolPlan {
	p := &poolPlan{PoolInput: pool, state: in.State, limits: in.Limits, now: in.Now.UnixMilli(), mostStarts: maxStartsPerPlan}
	if in.isForecast {
		p.isForecast, p.mostStarts = true, maxForecastStarts
	}
	p.options = make([]option, 0, len(pool.Offers))
	settings, scaling := pool.Settings.GetProvider(), cmp.Or(pool.Settings.GetScaling(), &volleyv1.Scaling{})
	p.History = cmp.Or(p.History, &spotpolicy.History{})
	p.zone, p.labels = readPlaceFlags(settings.GetWorkerArgs())
	p.traits = providerKindOf(settings).traits
	p.traits.HasFixedGPUs = p.traits.HasFixedGPUs || settings.GetSize().GetGpu() > 0
	p.most.machines = int64(cmp.Or(p.traits.Hosts, max(builtin.MaxMachines, int(scaling.GetMinMachines()))))
	if scaling.MaxMachines != nil {
		p.most.machines = int64(scaling.GetMaxMachines())
	}
	p.most.cpuMilli = 1000 * int64(cmp.Or(scaling.GetMaxCpus(), math.MaxUint32))
	for _, offer := range pool.Offers {
		refusal, isRefused := pool.Refused[offer.GetName()]
		p.kinds = append(p.kinds, &machineKind{offer: offer, pool: p, refusal: refusal, isRefused: isRefused})
		p.rentsMachines = p.rentsMachines || offer.GetPricePerHour() > 0 && offer.GetMaxMachines() != 1
	}
	live := map[string]bool{}
	for _, l := range pool.Launches {
		live[l.GetId()] = l.GetState() < volleyv1.LaunchState_LAUNCH_STATE_ENDING
	}
	p.memory = in.Memory.pools[pool.Settings.GetName()].carryOver(in.State, settings, live, p.now)
	for _, l := range slices.SortedFunc(slices.Values(pool.Launches), func(a, b *volleyv1.Launch) int {
		return cmp.Or(cmp.Compare(a.GetRequestedAt(), b.GetRequestedAt()), cmp.Compare(a.GetId(), b.GetId()))
	}) {
		if l.GetJoinedAt() != 0 {
			p.bootTime = time.Duration(max(l.GetJoinedAt()-cmp.Or(l.GetStartedAt(), l.GetRequestedAt()), 0)) * time.Millisecond
		}
		if l.GetState() <= volleyv1.LaunchState_LAUNCH_STATE_ENDING {
			p.countLaunch(p.observeLaunch(l), 1)
		}
	}
	p.noteMissingGPUs()
	// Work goes to the machines that are furthest on, so that the others turn out to be needless.
	slices.SortStableFunc(p.launches, func(a, b *plannedLaunch) int { return cmp.Compare(b.GetState(), a.GetState()) })
	return p
}

// observeLaunch learns from the workers of a launch.
func (p *poolPlan) observeLaunch(launch *volleyv1.Launch) *plannedLaunch {
	offer := launch.GetOffer()
	l := &plannedLaunch{Launch: launch, cpuMilli: offer.GetSize().GetCpuMilli(), isEnding: launch.GetState() == volleyv1.LaunchState_LAUNCH_STATE_ENDING}
	l.launchMemory = cmp.Or(p.memory.launches[l.GetId()], &launchMemory{neededAt: p.now, requestedAt: l.GetRequestedAt(), meantFor: p.memory.lastMeantFor[offer.GetName()]})
	if !l.isEnding {
		p.memory.launches[l.GetId()], p.memory.usedAt = l.launchMemory, p.now
	}
	var slotChanges uint64
	for _, id := range l.GetNodeIds() {
		w := p.state.WorkerByNode(id)
		if w == nil || w.Status > state.NodeDraining {
			continue
		}
		l.workers, l.cpuMilli, slotChanges = append(l.workers, w), cmp.Or(l.cpuMilli, w.Capacity.CPUMilli), slotChanges+w.SlotChanges()
		if slices.ContainsFunc(w.Leases(), func(id uint64) bool { return !p.limits.Stalls(p.state, p.state.Lease(id)) }) {
			l.neededAt = p.now
		}
		if l.GetRequestedAt() >= p.memory.changedAt {
			p.memory.samples[newSampleKey(offer, new(state.ShapeOf(offer.GetSize())))] = w.Hello
		}
		if w.Status == state.NodeReady && !w.Machine().GetGoing() {
			l.rooms = append(l.rooms, machineRoom{w, w.Room()})
		}
	}
	if l.isComing() {
		l.rooms = append(l.rooms, make([]machineRoom, max(int(l.GetMachines())-len(l.workers), 0))...)
	}
	if slotChanges != l.slotChanges && slotChanges > 0 {
		l.neededAt, l.slotChanges = p.now, slotChanges
	}
	l.cpuMilli = cmp.Or(l.cpuMilli, p.memory.samples[newSampleKey(offer, &state.Shape{})].GetCapacity().GetCpuMilli())
	l.isProof = l.isProof || p.lacksProof(offer.GetSize().GetGpu() > 0) && l.isComing()
	l.hasJoined = !l.isComing()
	return l
}

// countLaunch adds a launch to the pool (sign 1), or takes the last one back (-1).
func (p *poolPlan) countLaunch(l *plannedLaunch, sign int64) {
	p.total, l.kind = p.total.with(l, sign), machineKind{offer: l.GetOffer(), pool: p}
	if i := slices.IndexFunc(p.kinds, func(k *machineKind) bool { return k.offer.GetName() == l.GetOffer().GetName() }); i >= 0 {
		p.kinds[i].machines += sign * int64(l.GetMachines())
	}
	if l.isEnding {
		return
	}
	p.staying = p.staying.with(l, sign)
	if sign > 0 {
		p.launches = append(p.launches, l)
	} else {
		p.launches, p.starts = p.launches[:len(p.launches)-1], p.starts[:len(p.starts)-1]
	}
}

// usableLaunches are the pool's own, and those that other pools have on its hosts.
func (p *poolPlan) usableLaunches() []*plannedLaunch {
	usable := slices.Clip(p.launches)
	for _, other := range p.sharing {
		hosts := p.state.Pools().Get(p.Settings.GetName()).HostList()
		for _, l := range other.launches {
			if hosts.HasHost(l.GetOffer().GetName()) {
				usable = append(usable, l)
			}
		}
	}
	return usable
}

// hasSharedWorkerOn reports whether another pool has the one worker of a host, or is about to start it.
func (p *poolPlan) hasSharedWorkerOn(host string) bool {
	return slices.ContainsFunc(p.sharing, func(other *poolPlan) bool {
		return slices.ContainsFunc(other.launches, func(l *plannedLaunch) bool { return l.GetOffer().GetName() == host })
	})
}

// startLaunch plans a launch whose machines have so many CPUs each.
func (p *poolPlan) startLaunch(start Starting, cpuMilli int64) *plannedLaunch {
	l := &plannedLaunch{Launch: start.Launch, launchMemory: &launchMemory{neededAt: p.now}, rooms: make([]machineRoom, start.GetMachines()), cpuMilli: cpuMilli}
	p.countLaunch(l, 1)
	p.starts = append(p.starts, start)
	return l
}

func (p *poolPlan) endLaunch(l *plannedLaunch, reason string, stopTasks bool) {
	if !l.isEnding && l.GetId() != "" {
		l.isEnding, p.staying = true, p.staying.with(l, -1)
		p.ends = append(p.ends, Ending{l.GetId(), reason, stopTasks})
	}
}

// canPay reports whether the budget lasts for some time with more machines at a price.
func (p *poolPlan) canPay(pricePerHour float64, span time.Duration) bool {
	scaling := p.Settings.GetScaling()
	return scaling == nil || scaling.BudgetPerDay == nil || p.CostLastDay+p.othersCostAfter(span)+(p.total.pricePerHour+pricePerHour)*span.Hours() <= scaling.GetBudgetPerDay()
}

func (p *poolPlan) isBelowMinimum(size fleetSize) bool {
	scaling := p.Settings.GetScaling()
	return !p.Settings.GetDisabled() && !p.isCrowded && (size.machines < int64(scaling.GetMinMachines()) || size.cpuMilli < 1000*int64(scaling.GetMinCpus()))
}

// endBeyondBounds ends what the budget does not pay for, and the machines beyond a lowered maximum, idle ones first.
func (p *poolPlan) endBeyondBounds() {
	for _, l := range slices.Backward(slices.SortedStableFunc(slices.Values(p.launches), func(a, b *plannedLaunch) int { return cmp.Compare(b.neededAt, a.neededAt) })) {
		if l.GetOffer().GetPricePerHour() > 0 && !p.canPay(0, stoppingTime) {
			p.endLaunch(l, "the pool's budget is used up", true)
		} else if p.staying.machines > p.most.machines || p.staying.cpuMilli > p.most.cpuMilli {
			p.endLaunch(l, "the pool is above its maximum", false)
		}
	}
}

func (p *poolPlan) endIdle() {
	idleTime := defaultIdleTime
	if scaling := p.Settings.GetScaling(); scaling != nil && scaling.IdleMs != nil {
		idleTime = time.Duration(scaling.GetIdleMs()) * time.Millisecond
	}
	for _, l := range slices.Backward(p.launches) {
		after := idleTime
		if p.isCrowded || l.GetState() < volleyv1.LaunchState_LAUNCH_STATE_BOOTING {
			after = min(after, shortIdleTime)
		}
		switch {
		case p.now-l.neededAt < max(after.Milliseconds(), 1), p.isBelowMinimum(p.staying.with(l, -1)):
		case l.isComing():
			p.endLaunch(l, "no work waits for it any more", false)
		default:
			p.endLaunch(l, "idle for "+render.Duration(after), false)
		}
	}
}

// startMinimum starts machines as for tasks of one CPU.
func (p *poolPlan) startMinimum() {
	if !p.isBelowMinimum(p.staying) {
		return
	}
	job := &state.Job{Shape: state.ShapeOf(nil)}
	b := newBid(p, scheduler.NewNeed(p.state, job, p.now), "")
	for p.isBelowMinimum(p.staying) && len(p.starts) < p.mostStarts {
		cpus := int64(p.Settings.GetScaling().GetMinCpus()) - p.staying.cpuMilli/1000
		awaitsSize := p.staying.machines >= int64(p.Settings.GetScaling().GetMinMachines()) &&
			slices.ContainsFunc(p.launches, func(l *plannedLaunch) bool { return l.isComing() && l.GetOffer().GetSize().GetCpuMilli() == 0 })
		if awaitsSize || b.startOneLaunch(uint64(max(cpus, 1))) == nil {
			return
		}
	}
}
