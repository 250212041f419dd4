// SPDX-License-Identifier: Apache-2.0

package sim

import (
	"fmt"
	"math/rand/v2"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// StreamOptions are of one run in which small jobs always wait, more than there is
// room for, and now and then a large one comes: a task that needs a whole node, or a
// multi-node job that needs most of them. What is looked at is how long these wait.
type StreamOptions struct {
	Seed uint64
	// Said is what users say of how long their jobs take.
	Said Said
	// Trace, if set, is told what happens.
	Trace func(format string, args ...any)
}

// Said is what users say of how long their jobs take.
type Said uint8

// What users say.
const (
	SaidTrue Said = iota
	SaidNothing
	SaidTooMuch
	// SaidTooLittle: a tenth of what it takes, of all.
	SaidTooLittle
	// SaidAnything: between a tenth and double.
	SaidAnything
	saidAll
)

// AllSaid lists them.
func AllSaid() []Said {
	var all []Said
	for s := range saidAll {
		all = append(all, s)
	}
	return all
}

func (s Said) String() string {
	return []string{"the truth", "nothing", "too much", "too little", "anything"}[s]
}

// StreamStats of a run: how many large ones of each kind have started, after how long
// at most, in milliseconds and in thousandths of what they could wait at most.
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
	rng   *rand.Rand
	said  Said
	stats StreamStats
	// small are small jobs that wait.
	small int
	// large are those that wait, with when they came and how long they may wait.
	large map[uint64]*largeJob
	slots int
}

type largeJob struct {
	*pairJob
	came, most int64
}

// RunStream does one run. The error is a broken promise.
func RunStream(o StreamOptions) (StreamStats, error) {
	p := newPair(PairOptions{Seed: o.Seed, Trace: o.Trace})
	s := &stream{pair: p, rng: rand.New(rand.NewPCG(o.Seed, 0x73747265)), said: o.Said, large: map[uint64]*largeJob{}}
	if p.err == nil {
		p.onStart, p.unwatched = s.started, true
		s.setUp()
		p.run()
	}
	if p.err == nil && s.stats.Tasks+s.stats.MultiNodeJobs == 0 {
		p.failf("no large job has started")
	}
	if p.err != nil {
		return s.stats, fmt.Errorf("stream %d (said is %v), at %d ms: %w", o.Seed, o.Said, p.now, p.err)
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
		s.impossible()
	}
	s.after(0, s.feed)
	for at := int64(0); at < streamEnd; at += 1000 + s.rng.Int64N(60_000) {
		s.after(at, s.submitLarge)
	}
	s.push(1000, s.look)
}

// impossible is the oldest job of all, which no cluster of these nodes can run.
func (s *stream) impossible() {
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
	s.post(j, size, spec)
	s.push(streamEnd+1, func() {
		s.do(&journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: &journalv1.Cancel{Job: j.id}}})
	})
}

// say is what the user says.
func (s *stream) say(takes int64) int64 {
	switch s.said {
	case SaidNothing:
		return 0
	case SaidTooMuch:
		return takes * (1 + s.rng.Int64N(10))
	case SaidTooLittle:
		return takes / 10
	case SaidAnything:
		return takes * (1 + s.rng.Int64N(20)) / 10
	default:
		return takes
	}
}

func (s *stream) send(j *pairJob, size uint64, spec *volleyv1.JobSpec) {
	j.estimate = s.say(j.takes)
	spec.Name = fmt.Sprintf("job-%d", s.core.State().LastJob()) // nothing is known of its like
	spec.Resources = &volleyv1.Resources{CpuMilli: j.cpu}
	s.post(j, size, spec)
}

// feed has a cluster's worth of small jobs wait.
func (s *stream) feed() {
	for s.now < streamEnd && s.small < s.slots && s.err == nil {
		j := &pairJob{takes: 500 + s.rng.Int64N(streamSmall-500), cpu: 500 + 500*s.rng.Int64N(2)}
		s.small++
		s.send(j, 1, &volleyv1.JobSpec{})
	}
}

func (s *stream) submitLarge() {
	l := &largeJob{pairJob: &pairJob{takes: 1000 + s.rng.Int64N(streamLarge-1000), cpu: s.nodes[0].cap}, came: s.now}
	// Each that is before it, and it itself, is the first in line for no longer than
	// what runs then takes, and may then keep the nodes for as long; the small ones
	// before it are no more than what fills the cluster once.
	ahead := int64(2)
	for _, o := range s.jobs {
		if _, waits := s.large[o.id]; waits || o.multiNode != nil || o.cpu == s.nodes[0].cap {
			if n := s.core.State().Job(o.id); n != nil && !n.Terminal() {
				ahead++
			}
		}
	}
	l.most = ahead*2*streamLarge + 3*streamSmall
	spec := &volleyv1.JobSpec{}
	size := uint64(1)
	if s.rng.IntN(2) == 0 {
		l.multiNode = &volleyv1.MultiNode{Nodes: uint32(1 + len(s.nodes)/2 + s.rng.IntN((len(s.nodes)+1)/2)), RanksPerNode: 1}
		spec.MultiNode, spec.Command = l.multiNode, []string{"train"}
		size = sharding.Ranks(l.multiNode)
	}
	id := s.core.State().LastJob() + 1
	s.large[id] = l
	s.send(l.pairJob, size, spec)
}

// started is told of every job that begins.
func (s *stream) started(j *pairJob) {
	l := s.large[j.id]
	if l == nil {
		s.stats.Small++
		s.small--
		s.after(0, s.feed)
		return
	}
	waited := s.now - l.came
	s.waited(l, waited)
	if delete(s.large, j.id); l.multiNode != nil {
		s.stats.MultiNodeJobs++
		s.stats.MultiNodeWaited = max(s.stats.MultiNodeWaited, waited)
	} else {
		s.stats.Tasks++
		s.stats.TaskWaited = max(s.stats.TaskWaited, waited)
	}
}

// look finds large jobs that wait for too long.
func (s *stream) look() {
	for _, l := range s.large {
		s.waited(l, s.now-l.came)
	}
	if s.now < streamEnd {
		s.push(1000, s.look)
	}
}

func (s *stream) waited(l *largeJob, ms int64) {
	s.stats.Worst = max(s.stats.Worst, 1000*ms/l.most)
	if ms > l.most {
		s.failf("starved: job %d (gang %v) waits for %d ms behind jobs that came after it, and could have started after %d ms", l.id, l.multiNode, ms, l.most)
	}
}
