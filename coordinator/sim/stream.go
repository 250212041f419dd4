// SPDX-License-Identifier: Apache-2.0

package sim

import (
	"fmt"
	"math/rand/v2"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// StreamOptions configure a run with a constant backlog of small jobs and an
// occasional large one: a task that needs a whole node, or a multi-node job
// that needs most nodes. It checks how long the large ones wait.
type StreamOptions struct {
	Seed uint64
	// Estimates is how accurate the users' estimates of run time are.
	Estimates Estimates
	// ManyUsers: three users submit the small jobs, and each large job has a user of its own.
	ManyUsers bool
	// Trace, if set, receives a line for each event.
	Trace func(format string, args ...any)
}

// Estimates is how accurate the users' estimates of run time are.
type Estimates uint8

// The kinds of estimates.
const (
	EstimatesExact Estimates = iota
	EstimatesNone
	EstimatesTooHigh
	// EstimatesTooLow are a tenth of the real time.
	EstimatesTooLow
	// EstimatesRandom are between a tenth and twice the real time.
	EstimatesRandom
	numEstimates
)

// AllEstimates lists the kinds of estimates.
func AllEstimates() []Estimates {
	var all []Estimates
	for s := range numEstimates {
		all = append(all, s)
	}
	return all
}

func (s Estimates) String() string {
	return []string{"exact", "none", "too high", "too low", "random"}[s]
}

// StreamStats counts the jobs of each kind that have started. The longest waits
// are in milliseconds; Worst is in thousandths of the allowed wait.
type StreamStats struct {
	Small, Tasks, MultiNodeJobs int
	TaskWaited, MultiNodeWaited int64
	Worst                       int64
}

// Times of a stream, in milliseconds.
const (
	streamSmall = 10_000
	streamLarge = 30_000
	streamEnd   = 400_000
)

type stream struct {
	*pair
	rng       *rand.Rand
	estimates Estimates
	manyUsers bool
	stats     StreamStats
	// small counts the waiting small jobs.
	small int
	// large has the waiting large jobs.
	large map[uint64]*largeJob
	slots int
}

type largeJob struct {
	*pairJob
	submittedAt, maxWait int64
}

// RunStream does one run. The error is a broken promise.
func RunStream(o StreamOptions) (StreamStats, error) {
	p := newPair(PairOptions{Seed: o.Seed, Trace: o.Trace})
	s := &stream{pair: p, rng: rand.New(rand.NewPCG(o.Seed, 0x73747265)), estimates: o.Estimates, manyUsers: o.ManyUsers, large: map[uint64]*largeJob{}}
	if p.err == nil {
		p.onStart, p.unchecked = s.handleStart, true
		s.setUp()
		p.run()
	}
	if p.err == nil && s.stats.Tasks+s.stats.MultiNodeJobs == 0 {
		p.failf("no large job has started")
	}
	if p.err != nil {
		return s.stats, fmt.Errorf("stream %d (estimates: %v), at %d ms: %w", o.Seed, o.Estimates, p.now, p.err)
	}
	return s.stats, nil
}

func (s *stream) setUp() {
	cpus := 2 + s.rng.IntN(3)
	for i := range 2 + s.rng.IntN(3) {
		node := &pairNode{name: fmt.Sprintf("n%d", i), cap: int64(1000 * cpus)}
		s.nodes = append(s.nodes, node)
		s.hello(node)
	}
	s.slots = cpus * len(s.nodes)
	if s.rng.IntN(2) == 0 {
		s.submitImpossible()
	}
	s.after(0, s.feed)
	for at := int64(0); at < streamEnd; at += 1000 + s.rng.Int64N(60_000) {
		s.after(at, s.submitLarge)
	}
	s.push(1000, s.checkWaitsLoop)
}

// submitImpossible submits, as the oldest job, one that these nodes can never
// run.
func (s *stream) submitImpossible() {
	spec := &volleyv1.JobSpec{Name: "impossible", Resources: &volleyv1.Resources{CpuMilli: 1000 * s.nodes[0].cap}}
	j := &pairJob{takes: 1000, cpu: spec.GetResources().GetCpuMilli()}
	size := uint64(1)
	if s.rng.IntN(2) == 0 {
		j.cpu = 1000
		spec.Resources.CpuMilli = j.cpu
		j.multiNode = &volleyv1.MultiNode{Nodes: uint32(len(s.nodes) + 1), RanksPerNode: 1}
		spec.MultiNode, spec.Command = j.multiNode, []string{"train"}
		size = sharding.Ranks(j.multiNode)
	}
	s.submitEstimated(j, size, spec)
	s.push(streamEnd+1, func() {
		s.do(&journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: &journalv1.Cancel{Job: j.id}}})
	})
}

// estimate returns the user's estimate for a real duration.
func (s *stream) estimate(takes int64) int64 {
	switch s.estimates {
	case EstimatesNone:
		return 0
	case EstimatesTooHigh:
		return takes * (1 + s.rng.Int64N(10))
	case EstimatesTooLow:
		return takes / 10
	case EstimatesRandom:
		return takes * (1 + s.rng.Int64N(20)) / 10
	default:
		return takes
	}
}

func (s *stream) send(j *pairJob, size uint64, spec *volleyv1.JobSpec) {
	j.estimate = s.estimate(j.takes)
	spec.Name = fmt.Sprintf("job-%d", s.core.State().LastJob()) // a unique name, so that no history gives an estimate
	spec.Resources = &volleyv1.Resources{CpuMilli: j.cpu}
	s.submitEstimated(j, size, spec)
}

// feed keeps a cluster's worth of small jobs waiting.
func (s *stream) feed() {
	for s.now < streamEnd && s.small < s.slots && s.err == nil {
		j := &pairJob{takes: 500 + s.rng.Int64N(streamSmall-500), cpu: 500 + 500*s.rng.Int64N(2)}
		if s.manyUsers {
			j.user = oneOf(s.rng, sharingUsers[:3]...)
		}
		s.small++
		s.send(j, 1, &volleyv1.JobSpec{})
	}
}

func (s *stream) submitLarge() {
	l := &largeJob{pairJob: &pairJob{takes: 1000 + s.rng.Int64N(streamLarge-1000), cpu: s.nodes[0].cap}, submittedAt: s.now}
	// Each large job ahead of it, and the job itself, waits at the head for at
	// most one large run time, and then runs for at most as long. The small jobs
	// ahead fill the cluster at most once.
	ahead := int64(2)
	for _, o := range s.jobs {
		if _, waits := s.large[o.id]; waits || o.multiNode != nil || o.cpu == s.nodes[0].cap {
			if n := s.core.State().Job(o.id); n != nil && !n.Terminal() {
				ahead++
			}
		}
	}
	l.maxWait = ahead*2*streamLarge + 3*streamSmall
	spec := &volleyv1.JobSpec{}
	size := uint64(1)
	if s.rng.IntN(2) == 0 {
		l.multiNode = &volleyv1.MultiNode{Nodes: uint32(1 + len(s.nodes)/2 + s.rng.IntN((len(s.nodes)+1)/2)), RanksPerNode: 1}
		spec.MultiNode, spec.Command = l.multiNode, []string{"train"}
		size = sharding.Ranks(l.multiNode)
	}
	id := s.core.State().LastJob() + 1
	if s.manyUsers {
		l.user = fmt.Sprintf("user%d", id)
	}
	s.large[id] = l
	s.send(l.pairJob, size, spec)
}

// handleStart is called for every job that starts.
func (s *stream) handleStart(j *pairJob) {
	l := s.large[j.id]
	if l == nil {
		s.stats.Small++
		s.small--
		s.after(0, s.feed)
		return
	}
	waited := s.now - l.submittedAt
	s.checkWait(l, waited)
	if delete(s.large, j.id); l.multiNode != nil {
		s.stats.MultiNodeJobs++
		s.stats.MultiNodeWaited = max(s.stats.MultiNodeWaited, waited)
	} else {
		s.stats.Tasks++
		s.stats.TaskWaited = max(s.stats.TaskWaited, waited)
	}
}

// checkWaitsLoop checks every second that no large job has waited too long.
func (s *stream) checkWaitsLoop() {
	for _, l := range s.large {
		s.checkWait(l, s.now-l.submittedAt)
	}
	if s.now < streamEnd {
		s.push(1000, s.checkWaitsLoop)
	}
}

func (s *stream) checkWait(l *largeJob, ms int64) {
	s.stats.Worst = max(s.stats.Worst, 1000*ms/l.maxWait)
	if ms > l.maxWait {
		s.failf("starved: job %d (multi-node %v) waits for %d ms behind jobs that came after it, and could have started after %d ms", l.id, l.multiNode, ms, l.maxWait)
	}
}
