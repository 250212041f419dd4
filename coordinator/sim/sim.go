// SPDX-License-Identifier: Apache-2.0

package sim

import (
	"cmp"
	"container/heap"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/scheduler"
	"github.com/volley-batch/volley/internal/history"
)

// Bug is a fault of the coordinator that a run can be given on purpose, to see
// that it is found.
type Bug uint8

// The bugs that can be planted.
const (
	BugNone Bug = iota
	// BugDoubleRecord: results outside the remaining set of their lease count.
	BugDoubleRecord
	// BugAckEarly: reports and commands are acknowledged before their batch is
	// durable.
	BugAckEarly
	// BugGrantEarly: grants are sent before their batch is durable.
	BugGrantEarly
	// BugUnfenced: results under a lease that was lost count.
	BugUnfenced
	// BugForgetReturned: indexes that a worker hands back are forgotten.
	BugForgetReturned
	// BugGossipDecides: a hint of gossip gives a worker up.
	BugGossipDecides
	// BugForgetReturn: a new leader does not wait for the workers that it knows.
	BugForgetReturn
	// BugStaleRead: a leader answers reads without asking whether it still is one.
	BugStaleRead
	// BugDamageUnnoticed: a flipped bit of the log is read as what it is not.
	BugDamageUnnoticed
	// BugVoteUnknowing: a node whose disk was damaged votes while it is empty.
	BugVoteUnknowing
	// BugStartsAlone: a worker that hears of nobody goes on to start tasks.
	BugStartsAlone
	// BugAdoptedTwice: what a new agent has taken over is granted again.
	BugAdoptedTwice
	// BugForgetFence: a snapshot does not hold the fences of jobs.
	BugForgetFence
	// BugRunsBeside: a supervisor lets tasks go on when its agent is gone.
	BugRunsBeside
	// BugWelcomeFirst: a worker starts what it holds when it is welcomed, before it
	// looks at what comes with the welcome.
	BugWelcomeFirst
	// BugReadEarly: clients are shown what is not durable yet.
	BugReadEarly
	// BugDeviceTwice: leases have their devices and are not charged with them.
	BugDeviceTwice
	// BugPartialMultiNode: of an attempt of a multi-node job only a part is granted.
	BugPartialMultiNode
	// BugSingleRank: a rank that failed runs again alone.
	BugSingleRank
	// BugMultiNodeBeside: an attempt begins before the one before has ended.
	BugMultiNodeBeside
	// BugStartEarly: ranks start before all are ready.
	BugStartEarly
	// BugZombieSaves: checkpoints under a lease that was lost are recorded.
	BugZombieSaves
)

var bugNames = [...]string{
	"none", "double-record", "ack-early", "grant-early", "unfenced", "forget-returned", "gossip-decides", "forget-return", "stale-read",
	"damage-unnoticed", "vote-unknowing", "starts-alone", "adopted-twice", "forget-fence", "runs-beside", "welcome-first", "read-early",
	"device-twice",
	"partial-gang", "single-rank", "gang-beside", "start-early", "zombie-saves",
}

func (b Bug) String() string { return bugNames[b] }

// BugNamed finds a bug by its name.
func BugNamed(name string) (Bug, error) {
	if i := slices.Index(bugNames[:], name); i >= 0 {
		return Bug(i), nil
	}
	return 0, fmt.Errorf("there is no bug %q to plant, there are: %s", name, strings.Join(bugNames[:], ", "))
}

// Options of a run.
type Options struct {
	Seed uint64
	Bug  Bug
	// Coordinators are 1 or 3; 0: the seed says which.
	Coordinators int
	// Only leaves out faults of others. Zero: the seed says which there are.
	Only Faults
	// Scenario is a name of Scenarios: nothing but what it says goes wrong.
	// Empty: everything does.
	Scenario string
	// TraceLen is how many of the last events a Failure tells of. Default: 80.
	TraceLen int
}

// Faults are who fails.
type Faults uint8

// FaultsOfCoordinators leaves workers, and the ways between them and the
// coordinators, alone.
const FaultsOfCoordinators Faults = 1

// Stats say what a run has done, so that a test can see that it did something.
type Stats struct {
	Events, Jobs, Executions, Recorded, Stale int
	Crashes, Lost, Snapshots                  int
	Elections, Installs, Adoptions, Probes    int
	Reads, Refused                            int
	// Faults that were made to happen, of which cuts of the network, and disks
	// that were found damaged.
	Faults, Cuts, Repairs int
	// Held counts the times that a supervisor held its tasks.
	Held int
	// Calls of clients, and submits that were repeated.
	Calls, Retries int
	// Again counts executions of what had been executed before without a result
	// that counts.
	Again int
	// OnDevices are the executions that had devices, Broken the devices that
	// failed.
	OnDevices, Broken int
	// RanksOnDevices are the ranks of multi-node jobs among them.
	RanksOnDevices int
	// Compared counts states of leaders that were held against the truth.
	Compared int
	// Ranks of multi-node jobs that were started.
	Ranks int
	// Reserved counts ledgers of limits that were acknowledged.
	Reserved int
	// Uses counts what workers said of how much of a lease is used.
	Uses int
	// Saves are checkpoints that were recorded, FencedSaves those that the store refused,
	// LateSaves those that were told under a lease that was not current.
	Saves, FencedSaves, LateSaves int
}

// Failure is a broken promise, with what led to it.
type Failure struct {
	Seed uint64
	What string
	// Replay is the command that does the same again.
	Replay string
	// Trace has the last events, oldest first.
	Trace []string
}

func (f *Failure) Error() string {
	return fmt.Sprintf("%s\nthe last events:\n  %s\nreplay: %s",
		f.What, strings.Join(f.Trace, "\n  "), f.Replay)
}

// Command is how to do this run again, with its whole trace.
func (o Options) Command() string {
	c := fmt.Sprintf("go run ./coordinator/sim/cmd/volley-sim -seed %d", o.Seed)
	if o.Coordinators > 0 {
		c += fmt.Sprintf(" -coordinators %d", o.Coordinators)
	}
	if o.Only == FaultsOfCoordinators {
		c += " -only-coordinators"
	}
	if o.Scenario != "" {
		c += " -scenario " + o.Scenario
	}
	if o.Bug != BugNone {
		c += " -bug " + o.Bug.String()
	}
	return c
}

// Virtual times are in microseconds.
const (
	millisecond = int64(1000)
	second      = 1000 * millisecond
)

// keepLong is an age, in seconds, that no job reaches, whatever becomes of clocks.
const keepLong = 100 * 24 * 3600

// base is when every run begins.
var base = time.UnixMilli(1_800_000_000_000)

// Run does one simulation to its end and returns the first broken promise, a
// *Failure.
func Run(o Options) (Stats, error) {
	s := newSim(o)
	s.setUp()
	for s.err == nil && s.step() {
		s.stats.Events++
	}
	if s.err == nil {
		s.checkEnd()
	}
	if s.err != nil {
		return s.stats, s.err
	}
	return s.stats, nil
}

type sim struct {
	opts  Options
	rng   *rand.Rand
	now   int64
	queue eventQueue
	seq   uint64
	stats Stats
	err   error
	trace []traced
	ntrac int

	// What may go wrong in this run, and of what kinds it is.
	scenario                        *scenario
	faults                          []fault
	weights                         int
	workerFaults, netFaults, pauses bool
	// loss is how many of the messages of clients get lost.
	loss float64
	// rolling: a rolling restart is going on.
	rolling bool
	// size is the number of coordinators.
	size int
	// lease: a leader that hears of no majority steps down before another can be
	// elected, as in the product. Without, it goes on until it is told.
	lease bool
	// slower stretches the time between faults in a long run.
	slower int64

	net     *network
	coords  []*coord
	truth   *truth
	workers []*worker
	client  *client
	oracle  *oracle
	devices *devices
	limits  *limits
	// calm: the faults have stopped.
	calm     bool
	calmAt   int64
	deadline int64
}

type traced struct {
	at     int64
	format string
	args   []any
}

func newSim(opts Options) *sim {
	s := &sim{opts: opts, rng: rand.New(rand.NewPCG(opts.Seed, 0x766f6c6c6579))}
	s.oracle, s.truth = newOracle(s), newTruth(s)
	n := opts.Coordinators
	s.scenario, s.loss = scenarioOf(opts.Scenario), pick(s, 0, 0.02, 0.1)
	if sc := s.scenario; sc != nil {
		n = cmp.Or(n, sc.coordinators)
		s.loss = max(s.loss, sc.loss)
	}
	if s.size = n; n == 0 {
		s.size = pick(s, 1, 3, 3)
	}
	s.setFaults()
	s.devices, s.limits = newDevices(s), newLimits(s)
	s.pauses, s.lease, s.slower = s.scenario != nil || s.chance(0.7), s.scenario != nil || s.chance(0.8) || opts.Only == FaultsOfCoordinators, 1
	s.trace = make([]traced, cmp.Or(opts.TraceLen, 80))
	if s.chance(0.03) {
		s.slower = 20
	}
	// A packet may take a second here, and a question and its answer two.
	lease := time.Duration(4+s.rng.IntN(5)) * time.Second
	o := engine.Options{
		WorkerLease: lease, ReconnectGrace: 3 * time.Second, ProbeGrace: 3 * time.Second, ReturnGrace: max(time.Duration(30+s.rng.IntN(30))*time.Second, lease),
		KeepJobs:        pick(s, 3, 8, 10_000),
		KeepAge:         time.Duration(pick(s, 5, keepLong)) * time.Second,
		SnapshotRecords: uint64(pick(s, 5, 20, 100, 100_000)),
		Scheduler:       scheduler.Options{Target: time.Duration(pick(s, 1, 50, 500)) * time.Millisecond, MaxLease: uint64(pick(s, 2, 16, 1<<16))},
	}
	if s.scenario != nil && s.scenario.backlog > 0 {
		o.Scheduler.Target = s.scenario.backlog
	}
	if s.size > 1 && opts.Bug != BugStaleRead {
		o.ConfirmReads = func() bool { return true }
	}
	for i := range s.size {
		s.coords = append(s.coords, newCoord(s, i, o))
	}
	s.client = &client{s: s, history: history.New(), forgets: o.KeepJobs < 10_000 || o.KeepAge < keepLong*time.Second}
	return s
}

// setUp schedules the first events.
func (s *sim) setUp() {
	s.calmAt = s.between(15*second, 60*second) * s.slower
	s.deadline = s.calmAt + 300*second
	if s.opts.Bug == BugGrantEarly {
		s.deadline = s.calmAt + 20*second // another symptom of it, and a long one
	}
	for _, c := range s.coords {
		s.after(s.between(0, 100*millisecond), c.start)
	}
	workers := 1 + s.rng.IntN(4)
	s.net = newNetwork(len(s.coords) + workers)
	for i := range workers {
		w := newWorker(s, i)
		s.workers = append(s.workers, w)
		s.after(s.between(0, second), w.start)
	}
	s.after(s.between(0, 100*millisecond), s.client.act)
	s.after(s.between(0, second), s.fault)
	s.after(s.between(0, second), s.hint)
	s.after(s.calmAt, s.becomeCalm)
	s.devices.begin()
	s.limits.begin()
}

// step runs the next event; false: the run is over.
func (s *sim) step() bool {
	if len(s.queue) == 0 {
		return false
	}
	e := heap.Pop(&s.queue).(event)
	s.now = e.at
	e.run()
	for _, c := range s.coords {
		c.pump()
	}
	s.oracle.heldTooLong()
	if s.calm && s.finished() {
		return false
	}
	if s.now > s.deadline {
		s.failf("%s", s.stuck())
	}
	return s.err == nil
}

func (s *sim) failf(format string, args ...any) {
	if s.err != nil {
		return
	}
	f := &Failure{Seed: s.opts.Seed, Replay: s.opts.Command(), What: fmt.Sprintf("seed %d, at %.3f ms: ", s.opts.Seed, float64(s.now)/1000) + fmt.Sprintf(format, args...)}
	for i := max(0, s.ntrac-len(s.trace)); i < s.ntrac; i++ {
		t := s.trace[i%len(s.trace)]
		f.Trace = append(f.Trace, fmt.Sprintf("%10.3f ms  ", float64(t.at)/1000)+fmt.Sprintf(t.format, t.args...))
	}
	s.err = f
}

// note keeps an event for the trace. Arguments must not change later.
func (s *sim) note(format string, args ...any) {
	s.trace[s.ntrac%len(s.trace)] = traced{s.now, format, args}
	s.ntrac++
}

func (s *sim) after(delay int64, run func()) {
	s.seq++
	heap.Push(&s.queue, event{s.now + delay, s.seq, run})
}

// between is a random time, short ones more often: most delays are small and
// the interesting ones are not.
func (s *sim) between(lo, hi int64) int64 {
	f := s.rng.Float64()
	return lo + int64(f*f*float64(hi-lo))
}

func (s *sim) chance(p float64) bool { return s.rng.Float64() < p }

func pick[T any](s *sim, of ...T) T { return of[s.rng.IntN(len(of))] }

type event struct {
	at  int64
	seq uint64
	run func()
}

type eventQueue []event

func (q eventQueue) Len() int { return len(q) }
func (q eventQueue) Less(i, j int) bool {
	return q[i].at < q[j].at || q[i].at == q[j].at && q[i].seq < q[j].seq
}
func (q eventQueue) Swap(i, j int) { q[i], q[j] = q[j], q[i] }
func (q *eventQueue) Push(x any)   { *q = append(*q, x.(event)) }
func (q *eventQueue) Pop() any {
	old := *q
	e := old[len(old)-1]
	old[len(old)-1] = event{}
	*q = old[:len(old)-1]
	return e
}

// Add sums up.
func (s *Stats) Add(o Stats) {
	s.Events += o.Events
	s.Saves += o.Saves
	s.FencedSaves += o.FencedSaves
	s.LateSaves += o.LateSaves
	s.Jobs += o.Jobs
	s.Executions += o.Executions
	s.Recorded += o.Recorded
	s.Stale += o.Stale
	s.Crashes += o.Crashes
	s.Lost += o.Lost
	s.Snapshots += o.Snapshots
	s.Elections += o.Elections
	s.Installs += o.Installs
	s.Adoptions += o.Adoptions
	s.Probes += o.Probes
	s.Reads += o.Reads
	s.Refused += o.Refused
	s.Again += o.Again
	s.Faults += o.Faults
	s.Cuts += o.Cuts
	s.Repairs += o.Repairs
	s.Held += o.Held
	s.Calls += o.Calls
	s.Retries += o.Retries
	s.Compared += o.Compared
	s.OnDevices += o.OnDevices
	s.RanksOnDevices += o.RanksOnDevices
	s.Broken += o.Broken
	s.Reserved += o.Reserved
	s.Uses += o.Uses
	s.Ranks += o.Ranks
}
