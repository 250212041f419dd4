// SPDX-License-Identifier: Apache-2.0

package scaler

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/scheduler"
	"github.com/volley-batch/volley/internal/cluster/spotpolicy"
	"github.com/volley-batch/volley/internal/image/imagespec"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// queueBacklog is how many launches of a need wait in a provider's queue. After queuePatience there, the
// rest of the need goes to the next pool.
const queueBacklog, queuePatience = 4, time.Minute

// wholeBacklog is queueBacklog for a pool with Traits.QueuesAll. It is the size of the largest array in a default Slurm.
const wholeBacklog = 1000

// bid is what one pool does for one need.
type bid struct {
	pool *poolPlan
	need *scheduler.Need
	// runsIn is that of the state.LaunchRoute.
	runsIn, image        string
	avoidsGPUs, onlySpot bool
	// allowedSlots is how many quotas allow beyond those that the job has.
	allowedSlots uint64
	// The need has slots on the used launches, and waits for the coming ones, queued of them in a provider's queue.
	used, coming []*plannedLaunch
	queued       int
	// awaitsFirst: one of them has to show what it can take. isStalled: one has been queued for queuePatience.
	awaitsFirst, isStalled bool
	// obstacle is why no more machines start.
	obstacle
}

func newBid(p *poolPlan, need *scheduler.Need, runsIn string) *bid {
	p.memory.usedAt = p.now
	j := need.Job
	b := &bid{pool: p, need: need, runsIn: runsIn, image: launchImageOf(j.Spec)}
	b.avoidsGPUs = b.prefersPlainNodes() && j.MultiNode() == nil && p.state.KeepsOffDevices(j.Spec.GetQueue(), j.Shape, &j.Place)
	return b
}

func launchImageOf(spec *volleyv1.JobSpec) string {
	return imagespec.Reference(spec.GetContainer().GetImage())
}

// isForMinimum reports whether the machines are for no job.
func (b *bid) isForMinimum() bool { return b.need.Job.ID == 0 }

// prefersPlainNodes reports whether the tasks stay off nodes with GPUs once there is another node for them.
func (b *bid) prefersPlainNodes() bool {
	shape, _ := b.need.Shape()
	return !b.isForMinimum() && shape.GPU == 0 && !b.pool.state.Queue(b.need.Job.Spec.GetQueue()).GetCpuOnGpuNodes()
}

// startMachines plans launches for up to so many slots. It returns how many no other pool should provide.
func (b *bid) startMachines(wanted uint64) uint64 {
	p := b.pool
	if b.need.LeastSlots() > 1 && len(p.starts) < p.mostStarts {
		return b.startTogether(wanted)
	}
	left := wanted - min(wanted, b.need.Slots-b.need.SlotsAfter(p.bootTime))
	if left == 0 {
		b.obstacle = obstacle{cause: causeNotNeeded}
	}
	for left > 0 {
		if b.awaitsNews() {
			b.obstacle = obstacle{cause: causeComing}
			break
		}
		l := b.startOneLaunch(left)
		if l == nil {
			b.replaceProofMachine(left)
			break
		}
		left -= max(b.packOnto([]*plannedLaunch{l}, left, true), 1)
	}
	if b.cause == causeComing && !b.isStalled {
		return wanted
	}
	return wanted - left
}

// awaitsNews reports whether further launches are left to a later Plan, which knows more.
func (b *bid) awaitsNews() bool {
	if len(b.pool.starts) >= b.pool.mostStarts {
		return true
	}
	isQueueFull := b.queued >= queueBacklog
	if b.pool.traits.QueuesAll {
		isQueueFull = b.queued >= wholeBacklog
	}
	if b.pool.isForecast {
		return false
	}
	return b.awaitsFirst || b.awaitsLimits() || isQueueFull
}

// awaitsLimits reports whether the newest machine has yet to show that the job's limits let more tasks run.
func (b *bid) awaitsLimits() bool {
	j := b.need.Job
	isNew := func(l *plannedLaunch) bool {
		return l.meantFor.job == j.ID && b.pool.now-l.GetJoinedAt() < shortIdleTime.Milliseconds()
	}
	return sharding.StartsWithPermit(j.Spec) && (len(b.coming) > 0 || slices.ContainsFunc(b.pool.launches, isNew))
}

// startTogether plans all machines that a multi-node job lacks, or none.
func (b *bid) startTogether(nodes uint64) uint64 {
	p, before := b.pool, len(b.pool.launches)
	b.endProofOfMultiNodeJob()
	for found := b.packOnto(p.usableLaunches(), nodes, false); found < nodes; {
		l := b.startOneLaunch(nodes - found)
		if b.awaitsProof {
			b.keepProofMachine()
			return nodes
		}
		if l == nil {
			for _, planned := range slices.Backward(p.launches[before:]) {
				p.countLaunch(planned, -1)
			}
			return 0
		}
		found += max(b.packOnto([]*plannedLaunch{l}, nodes, false), 1)
	}
	return b.packOnto(p.usableLaunches(), nodes, true)
}

// startOneLaunch plans the best launch for some slots, or notes why there is none and returns nil.
func (b *bid) startOneLaunch(wanted uint64) *plannedLaunch {
	p := b.pool
	options, misfit := b.findOptions(wanted)
	work := b.describeWork(options)
	options, hindrance, lacksRoom := b.keepStartable(options)
	if len(options) == 0 {
		b.obstacle = misfit.orNearer(hindrance)
		p.isCrowded = p.isCrowded || lacksRoom && b.runsIn != ""
		return nil
	}
	slots := wanted
	if b.needsProof() {
		if b.isProofUnderWay() {
			b.obstacle = obstacle{cause: causeComing, awaitsProof: true}
			return nil
		}
		options, slots = b.shrinkForProof(options, wanted)
	}
	options = b.dropSmallOptions(options, slots)
	prices := b.priceOptions(options, slots)
	best := spotpolicy.Choose(work, prices)
	if best == spotpolicy.None {
		b.obstacle = obstacle{cause: causeAwaitsSpot}
		share := min(float64(wanted)/float64(options[0].slots)/float64(p.most.machines), 1)
		p.deferredWork += time.Duration(share * float64(work.Left-p.deferredWork))
		return nil
	}
	b.obstacle = obstacle{}
	chosen, alternatives := b.spreadOverOffers(options, prices, best)
	p.memory.lastMeantFor[chosen.kind.offer.GetName()] = newVainKey(b.need.Job, chosen.kind.offer)
	return p.startLaunch(b.newLaunch(chosen, alternatives), chosen.cpuMilli)
}

// newLaunch returns what is asked of the provider for an option.
func (b *bid) newLaunch(o option, alternatives []*volleyv1.Offer) Starting {
	offer := proto.CloneOf(o.kind.offer)
	start := Starting{Launch: &volleyv1.Launch{Pool: b.pool.Settings.GetName(), Offer: offer, Machines: uint32(o.machines), Alternatives: alternatives}}
	if offer.GetResizable() {
		offer.Size, start.UsualMemoryBytes = b.sizeOf(o)
		start.size = chosenSize{b.sizeKeyOf(o), o.slots}
	}
	if offer.GetFixedImage() {
		start.Image = b.image
	}
	return start
}
