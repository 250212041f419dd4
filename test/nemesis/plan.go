// SPDX-License-Identifier: Apache-2.0

package nemesis

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

// Mode says who may be hurt.
type Mode string

// The modes.
const (
	// Everything: coordinators, workers, and the network between all of them.
	Everything Mode = "everything"
	// CoordinatorsOnly: coordinators are killed and stopped, and the network
	// among them is cut. Workers and what they say are left alone.
	CoordinatorsOnly Mode = "coordinators"
	// LimitsKept: tasks use a server under limits. The leader is killed every 20 s.
	LimitsKept Mode = "limits"
)

// Fault is a kind of fault.
type Fault string

// Faults of coordinators.
const (
	KillLeader    Fault = "kill-leader"
	KillFollower  Fault = "kill-follower"
	KillFollowers Fault = "kill-followers"
	KillAll       Fault = "kill-coordinators"
	PauseLeader   Fault = "pause-leader"
	PauseFollower Fault = "pause-follower"
	// CutLeader: no packet between the leader and the other coordinators.
	CutLeader Fault = "cut-leader-from-followers"
	// DeafLeader hears nothing of the others, DumbLeader is not heard by them.
	DeafLeader Fault = "deaf-leader"
	DumbLeader Fault = "dumb-leader"
	FlapLeader Fault = "flap-leader-from-followers"
	// IsolateLeader: no packet between the leader and anybody.
	IsolateLeader Fault = "isolate-leader"
	// HideLeader: no packet between the leader and the workers.
	HideLeader Fault = "cut-leader-from-workers"
	// LossyCoordinators lose, delay, reorder and repeat packets.
	LossyCoordinators Fault = "lossy-coordinators"
	// Calm is no fault: the other lane goes on alone.
	Calm Fault = "calm"
)

// Faults of workers.
const (
	// KillAgent kills the worker process; its supervisor and tasks go on.
	KillAgent Fault = "kill-agent"
	// CrashWorker kills everything on the node. The kernel is there and closes
	// the connections. PowerWorker: it does not.
	CrashWorker Fault = "crash-worker"
	PowerWorker Fault = "power-off-worker"
	PauseAgent  Fault = "pause-agent"
	// PauseNode stops everything on the node, as a suspended machine.
	PauseNode Fault = "pause-node"
	// CutWorkers: no packet between some workers and the coordinators.
	CutWorkers   Fault = "cut-workers"
	DeafWorker   Fault = "deaf-worker"
	DumbWorker   Fault = "dumb-worker"
	LossyWorkers Fault = "lossy-workers"
)

// Step is one fault of a plan.
type Step struct {
	Fault Fault
	// Hold is how long the fault lasts, Rest how long it is quiet after it.
	Hold, Rest time.Duration
	// Pick says which node it is, where the fault leaves a choice.
	Pick uint64
}

func (s Step) String() string {
	return fmt.Sprintf("%s for %v, then %v of rest (pick %d)", s.Fault, s.Hold, s.Rest, s.Pick)
}

// Plan is what the nemesis does: the steps of a lane one after the other, both
// lanes side by side.
type Plan struct {
	Coordinators, Workers []Step
}

type choice struct {
	fault  Fault
	weight int
	// Limits of Hold, in milliseconds.
	least, most int
	only        Mode // empty: both
}

// Most holds are short, so that there are many faults; some of those of workers
// exceed what a worker is waited for by default, which is 10 s where gossip has
// noticed its silence.
var coordinatorChoices = []choice{
	{KillLeader, 6, 0, 5000, ""},
	{KillFollower, 1, 0, 4000, ""},
	{KillFollowers, 1, 500, 4000, ""},
	{KillAll, 1, 0, 3000, ""},
	{PauseLeader, 4, 1000, 8000, ""},
	{PauseFollower, 1, 1000, 10000, ""},
	{CutLeader, 3, 2000, 8000, ""},
	{DeafLeader, 2, 2000, 8000, ""},
	{DumbLeader, 2, 2000, 8000, ""},
	{FlapLeader, 1, 3000, 8000, ""},
	{LossyCoordinators, 1, 4000, 8000, ""},
	{IsolateLeader, 2, 2000, 8000, Everything},
	{HideLeader, 1, 2000, 15000, Everything},
}

var workerChoices = []choice{
	{KillAgent, 4, 0, 800, Everything},
	{CrashWorker, 2, 0, 8000, Everything},
	{PowerWorker, 1, 1000, 15000, Everything},
	{PauseAgent, 3, 1000, 30000, Everything},
	{PauseNode, 2, 1000, 20000, Everything},
	{CutWorkers, 2, 1000, 20000, Everything},
	{DeafWorker, 1, 1000, 20000, Everything},
	{DumbWorker, 1, 1000, 20000, Everything},
	{LossyWorkers, 2, 4000, 10000, Everything},
}

// NewPlan draws a plan from a seed. It is long enough for the duration: what is
// left of it then is not done.
func NewPlan(seed uint64, mode Mode, d time.Duration) Plan {
	if mode == LimitsKept {
		return limitsPlan(seed, d)
	}
	lane := func(stream uint64, choices []choice) (steps []Step) {
		choices = slices.DeleteFunc(slices.Clone(choices), func(c choice) bool { return c.only != "" && c.only != mode })
		total := 0
		for _, c := range choices {
			total += c.weight
		}
		if total == 0 {
			return nil
		}
		rng := rand.New(rand.NewPCG(seed, stream))
		for sum := time.Duration(0); sum < d; {
			n := rng.IntN(total)
			at := slices.IndexFunc(choices, func(c choice) bool { n -= c.weight; return n < 0 })
			c := choices[at]
			s := Step{
				Fault: c.fault,
				Hold:  time.Duration(c.least+rng.IntN(c.most-c.least+1)) * time.Millisecond,
				Rest:  time.Duration(500+rng.IntN(2500)) * time.Millisecond,
				Pick:  rng.Uint64N(1000),
			}
			steps = append(steps, s)
			sum += s.Hold + s.Rest
		}
		return steps
	}
	return Plan{Coordinators: lane(1, coordinatorChoices), Workers: lane(2, workerChoices)}
}

// limitsPlan kills the leader every 20 s, and has the network of coordinators fail in
// between. Workers suffer all the time, but no machine of theirs stops as a whole: what
// runs there could not be cut off from what it holds.
func limitsPlan(seed uint64, d time.Duration) Plan {
	const cycle = 20 * time.Second
	rng := rand.New(rand.NewPCG(seed, 3))
	var p Plan
	others := []Fault{CutLeader, IsolateLeader, DeafLeader, PauseLeader, DumbLeader, HideLeader}
	for i := range int(d/cycle) + 1 {
		kill := Step{Fault: KillLeader, Hold: time.Second, Rest: cycle/2 - time.Second}
		hold := time.Duration(1000+rng.IntN(6000)) * time.Millisecond
		p.Coordinators = append(p.Coordinators, kill, Step{Fault: others[i%len(others)], Hold: hold, Rest: cycle/2 - hold})
	}
	for _, s := range NewPlan(seed, Everything, 2*d).Workers {
		if s.Fault != PauseNode {
			p.Workers = append(p.Workers, s)
		}
	}
	return p
}

// ShortLimitsPlan has an agent away for so long that others get the places of its tasks,
// and then a change of leaders. Before that, the next one would keep them for 20 s.
func ShortLimitsPlan() Plan {
	return Plan{
		Coordinators: []Step{
			{Fault: Calm, Hold: 8 * time.Second},
			{Fault: KillLeader},
		},
		Workers: []Step{
			{Fault: KillAgent, Hold: 11 * time.Second, Pick: 0},
		},
	}
}

// ShortPlan is a plan of some 20 seconds with a kill of the leader, a stop, a
// partition and a lost worker.
func ShortPlan() Plan {
	return Plan{
		Coordinators: []Step{
			{Fault: KillLeader, Hold: 500 * time.Millisecond, Rest: 500 * time.Millisecond},
			{Fault: CutLeader, Hold: 3 * time.Second, Rest: 500 * time.Millisecond},
			{Fault: PauseLeader, Hold: 2500 * time.Millisecond, Rest: 500 * time.Millisecond},
		},
		Workers: []Step{
			{Fault: KillAgent, Hold: 0, Rest: time.Second, Pick: 0},
			{Fault: PauseAgent, Hold: 2 * time.Second, Rest: 6 * time.Second, Pick: 1},
			// When the coordinators are at peace, which then take its work away.
			{Fault: CrashWorker, Hold: 5500 * time.Millisecond, Rest: time.Second, Pick: 2},
		},
	}
}
