// SPDX-License-Identifier: Apache-2.0

package starttime

import (
	"container/heap"
	"math"
	"math/rand/v2"
	"slices"
)

const (
	// horizon is how far a run looks ahead, in seconds.
	horizon = 14 * 24 * 3600
	// keptNodes is for how many owners that find no room the scheduler keeps a worker.
	keptNodes = 2
	// coarseness: a slot gets tasks for this part of the time that has passed at once, so that a run
	// does not take a step for each of a million short tasks.
	coarseness = 1.0 / 8
	// arrivalDoubt is the standard deviation of the logarithm of how fast jobs will come, around how fast they came.
	arrivalDoubt = 0.7
	// stepsPerTask is what the start and the end of a task cost, in looks at waiting work.
	stepsPerTask = 16
)

// work is a batch in a run.
type work struct {
	batch
	guessed bool
	guess   guess
}

// slot is a running task, or several in a row.
type slot struct {
	// endsAt is in seconds from the beginning of the run.
	endsAt float64
	work   *work
	node   int
	need   resources
	amount float64
}

// slotHeap has the slot that ends first on top.
type slotHeap []slot

func (h slotHeap) Len() int           { return len(h) }
func (h slotHeap) Less(i, j int) bool { return h[i].endsAt < h[j].endsAt }
func (h slotHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }

// Push and Pop only make it a heap.Interface. They would allocate; heap.Fix does their work.
func (h *slotHeap) Push(any) {}
func (h *slotHeap) Pop() any { return nil }

func (h *slotHeap) push(s slot) {
	*h = append(*h, s)
	heap.Fix(h, len(*h)-1)
}

func (h *slotHeap) pop() slot {
	first, last := (*h)[0], len(*h)-1
	if (*h)[0], *h = (*h)[last], (*h)[:last]; last > 0 {
		heap.Fix(h, 0)
	}
	return first
}

// keptNode is closed to all work behind the one that it is kept for.
type keptNode struct {
	work *work
	node int
}

// run plays one future of a Model. It can be used again.
type run struct {
	m   *Model
	rng *rand.Rand
	// tiers are those of the batches, descending. least is no more than any of them needs.
	tiers []int32
	least resources

	// arrivalGap is that of the model, times a random factor for each run.
	arrivalGap float64

	now   float64
	free  []resources
	work  []work
	line  line
	slots slotHeap
	// offered are the nodes that may have room for waiting work.
	offered []int
	// keptBefore is what kept was before the last end or arrival.
	kept, keptBefore []keptNode
	steps            int
	// ends counts the tasks that have ended in all runs, and blindEnds those of unknown duration.
	ends, blindEnds int
}

func newRun(m *Model, rng *rand.Rand) *run {
	r := &run{m: m, rng: rng, work: make([]work, len(m.batches)), least: resources{math.MaxInt64, math.MaxInt64, math.MaxInt64}}
	seen := map[*demand]bool{nil: true}
	for _, b := range m.batches {
		if !slices.Contains(r.tiers, b.tier) {
			r.tiers = append(r.tiers, b.tier)
		}
		if seen[b.demand] {
			continue
		}
		seen[b.demand] = true
		for _, need := range b.demand.need {
			if need != (resources{}) {
				r.least = resources{min(r.least.cpu, need.cpu), min(r.least.memory, need.memory), min(r.least.gpu, need.gpu)}
			}
		}
	}
	slices.Sort(r.tiers)
	slices.Reverse(r.tiers)
	return r
}

// untilStart returns the seconds until the target starts, or +Inf if it does not within the horizon and
// maxRunSteps.
func (r *run) untilStart() float64 {
	r.reset()
	for arrival := r.nextArrival(); r.now < horizon && r.steps < maxRunSteps; {
		if r.grantAll() {
			return r.now
		}
		if len(r.slots) == 0 {
			break
		}
		r.now = min(r.slots[0].endsAt, arrival)
		r.steps += r.line.decay(r.now)
		if r.now < arrival {
			r.end(r.slots.pop())
			continue
		}
		r.enqueue(&work{batch: r.m.batches[r.m.arrivals[r.rng.IntN(len(r.m.arrivals))]]})
		r.offerAll()
		arrival = r.nextArrival()
	}
	return math.Inf(1)
}

func (r *run) reset() {
	m := r.m
	r.now, r.steps, r.free = 0, stepsPerTask*(len(m.batches)+len(m.running))/2, append(r.free[:0], m.free...)
	r.slots, r.kept = r.slots[:0], r.kept[:0]
	r.arrivalGap = m.arrivalGap * math.Exp(arrivalDoubt*r.rng.NormFloat64())
	r.line.reset(m)
	for i, b := range m.batches[:len(m.batches)-len(m.arrivals)] {
		r.work[i] = work{batch: b}
		r.enqueue(&r.work[i])
	}
	for _, t := range m.running {
		w := &r.work[t.batch]
		g := r.guessOf(w)
		r.slots = append(r.slots, slot{t.delay + g.remaining(t.age, r.rng) + t.backlog*g.mean(), w, t.node, t.need, t.amount})
	}
	heap.Init(&r.slots)
	r.offerAll()
}

func (r *run) guessOf(w *work) guess {
	if !w.guessed {
		w.guess, w.guessed = w.durations.guess(r.rng), true
	}
	return w.guess
}

// enqueue puts work in line. In a sample of the cluster it may have a fraction of a task; then chance decides.
func (r *run) enqueue(w *work) {
	w.waiting = math.Floor(w.waiting + r.rng.Float64())
	if w.demand != nil && w.waiting > 0 {
		r.line.add(w)
	}
}

func (r *run) nextArrival() float64 {
	if r.m.arrivalGap == 0 {
		return math.Inf(1)
	}
	return r.now + r.arrivalGap*r.rng.ExpFloat64()
}

func (r *run) offerAll() {
	r.offered = r.offered[:0]
	for node := range r.free {
		r.offered = append(r.offered, node)
	}
	r.steps += len(r.free)
}

func (r *run) offer(node int) {
	if !slices.Contains(r.offered, node) {
		r.offered = append(r.offered, node)
	}
}

func (r *run) end(s slot) {
	r.free[s.node].add(s.need, 1)
	s.work.room++
	r.line.hold(s.work, -s.amount)
	r.offer(s.node)
	if r.ends++; len(s.work.durations.typical) == 0 {
		r.blindEnds++
	}
}

// grantAll starts what finds room, and reports whether the target does.
func (r *run) grantAll() (targetStarts bool) {
	r.keptBefore = append(r.keptBefore[:0], r.kept...)
	for _, k := range r.kept {
		r.offer(k.node) // the order may have changed
	}
	for {
		switch w, node := r.nextGrant(); w {
		case nil:
			r.offered = r.offered[:0]
			return false
		case &r.work[r.m.target]:
			return true
		default:
			r.start(w, node)
		}
	}
}

// nextGrant returns the first work in line that finds room, and where; nil if none does. It keeps nodes for
// the first owners that find none.
func (r *run) nextGrant() (next *work, node int) {
	r.offered = slices.DeleteFunc(r.offered, func(node int) bool { return !r.free[node].holds(r.least) })
	r.kept = r.kept[:0]
	open := len(r.offered)
	try := func(w *work) bool {
		if r.steps += 1 + len(r.offered)/4; w.room <= 0 {
			return true
		}
		if node = r.fullestWithRoom(w); node >= 0 {
			next = w
			return false
		}
		if kept := r.keepNode(w); kept >= 0 && slices.Contains(r.offered, kept) {
			open--
		}
		return open > 0 || len(r.kept) < keptNodes
	}
	for _, tier := range r.tiers {
		if !r.line.inOrder(tier, try) {
			break
		}
	}
	return next, node
}

func (r *run) isKept(node int) bool {
	return slices.ContainsFunc(r.kept, func(k keptNode) bool { return k.node == node })
}

// fullestWithRoom returns the node for a task of the work; -1: none has room.
func (r *run) fullestWithRoom(w *work) int {
	best := -1
	for _, node := range r.offered {
		need := w.demand.need[node]
		if need != (resources{}) && r.free[node].holds(need) && !r.isKept(node) && (best < 0 || r.freer(best, node)) {
			best = node
		}
	}
	return best
}

func (r *run) freer(a, b int) bool {
	if r.free[a].gpu != r.free[b].gpu {
		return r.free[a].gpu > r.free[b].gpu
	}
	return r.free[a].cpu > r.free[b].cpu
}

// keepNode keeps a node for work that found no room, if it is among the first: the one that was kept for
// such a task before, or else the freest. It returns the node, or -1.
func (r *run) keepNode(w *work) int {
	if len(r.kept) == keptNodes || slices.ContainsFunc(r.kept, func(k keptNode) bool { return k.work.owner == w.owner }) {
		return -1
	}
	best := -1
	for _, k := range r.keptBefore {
		if k.work.demand == w.demand && !r.isKept(k.node) && (best < 0 || k.work.owner == w.owner) {
			best = k.node
		}
	}
	if best < 0 {
		for node, need := range w.demand.need {
			if need != (resources{}) && !r.isKept(node) && (best < 0 || r.freer(node, best)) {
				best = node
			}
		}
		r.steps += len(r.free) / 4
	}
	if best >= 0 {
		r.kept = append(r.kept, keptNode{w, best})
	}
	return best
}

func (r *run) start(w *work, node int) {
	g, need := r.guessOf(w), w.demand.need[node]
	tasks := max(math.Floor(min(r.now*coarseness/g.mean(), w.waiting/float64(len(r.slots)+1))), 1)
	r.slots.push(slot{r.now + g.remaining(0, r.rng) + (tasks-1)*g.mean(), w, node, need, w.demand.amount})
	r.free[node].add(need, -1)
	w.waiting, w.room = w.waiting-tasks, w.room-1
	r.line.hold(w, w.demand.amount)
	r.steps += stepsPerTask
}
