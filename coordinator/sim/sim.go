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
	"github.com/volley-batch/volley/internal/testing/history"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

// Bug is a defect that can be planted in a run, to test that it is found.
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
	// BugGossipDecides: a gossip hint declares a worker lost.
	BugGossipDecides
	// BugNoGrace: a new leader does not wait for known workers to reconnect.
	BugNoGrace
	// BugStaleRead: a leader answers reads without confirming its leadership.
	BugStaleRead
	// BugDamageUnnoticed: a flipped bit in the log is not detected.
	BugDamageUnnoticed
	// BugEmptyNodeVotes: a node whose disk was damaged votes while it is empty.
	BugEmptyNodeVotes
	// BugStartsAlone: a partitioned worker keeps starting tasks.
	BugStartsAlone
	// BugAdoptedTwice: tasks that a new agent has adopted are granted again.
	BugAdoptedTwice
	// BugForgetFence: a snapshot does not hold the fences of jobs.
	BugForgetFence
	// BugOrphansRun: a supervisor lets tasks run when its agent is gone.
	BugOrphansRun
	// BugWelcomeFirst: a worker starts tasks at the welcome, before it handles
	// the revocations in the same message.
	BugWelcomeFirst
	// BugReadEarly: clients are shown what is not durable yet.
	BugReadEarly
	// BugDeviceTwice: the devices of leases are not accounted as used.
	BugDeviceTwice
	// BugPartialMultiNode: only a part of a multi-node job's attempt is granted.
	BugPartialMultiNode
	// BugSingleRank: a rank that failed runs again alone.
	BugSingleRank
	// BugOverlappingAttempts: an attempt of a multi-node job begins before the
	// previous one has ended.
	BugOverlappingAttempts
	// BugStartEarly: ranks start before all are ready.
	BugStartEarly
	// BugZombieSaves: checkpoints under a lease that was lost are recorded.
	BugZombieSaves
	// BugQueueJumped: a worker starts queued leases at once.
	BugQueueJumped
	// BugQuotaIgnored: tasks are granted without a look at quotas.
	BugQuotaIgnored
)

var bugNames = [...]string{
	"none", "double-record", "ack-early", "grant-early", "unfenced", "forget-returned", "gossip-decides", "no-grace", "stale-read",
	"damage-unnoticed", "empty-node-votes", "starts-alone", "adopted-twice", "forget-fence", "orphans-run", "welcome-first", "read-early",
	"device-twice",
	"partial-multi-node", "single-rank", "overlapping-attempts", "start-early", "zombie-saves", "queue-jumped", "quota-ignored",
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
	// Coordinators is 1 or 3; 0 leaves it to the seed.
	Coordinators int
	// Only restricts what fails; zero leaves it to the seed.
	Only Faults
	// Scenario is one of Scenarios, or empty for the mix of all faults.
	Scenario string
	// TraceLen is how many of the last events a Failure lists. Default: 80.
	TraceLen int
}

// Faults restricts what fails in a run.
type Faults uint8

// FaultsOfCoordinators spares workers and their connections.
const FaultsOfCoordinators Faults = 1

// Stats say what a run has done, so that a test can see that it did something.
type Stats struct {
	Events, Jobs, Executions, Recorded, Stale int
	Crashes, Lost, Snapshots                  int
	Elections, Installs, Adoptions, Probes    int
	Reads, Refused                            int
	// Faults counts injected faults, Cuts the partitions among them, and Repairs
	// the disks that were found damaged.
	Faults, Cuts, Repairs int
	// Held counts the times that a supervisor paused its tasks.
	Held int
	// Calls of clients, and submits that were repeated.
	Calls, Retries int
	// Again counts re-executions of tasks whose earlier result was lost.
	Again int
	// OnDevices are the executions that had devices, Broken the devices that
	// failed.
	OnDevices, Broken int
	// RanksOnDevices are the ranks of multi-node jobs among them.
	RanksOnDevices int
	// Compared counts the states of new leaders that were compared with the
	// replica.
	Compared int
	// Ranks of multi-node jobs that were started.
	Ranks int
	// Reserved counts ledgers of limits that were acknowledged.
	Reserved int
	// Uses counts the workers' reports of how much of a lease is used.
	Uses int
	// Saves counts recorded checkpoints, FencedSaves those that the store
	// refused, and LateSaves those reported under a stale lease.
	Saves, FencedSaves, LateSaves int
	// Queued counts the executions that shared their slot with other leases.
	Queued int
	// Accounts counts the comparisons of several users' accounts with those of the replica, and AtQuota the
	// grants and submits that used up a quota.
	Accounts, AtQuota int
	// AtPoolLimit counts the grants that used up the limit of a pool.
	AtPoolLimit int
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

// Command returns the command that repeats this run, with its whole trace.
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

// keepLong is an age, in seconds, that no job reaches, however clocks are
// stepped.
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
	opts       Options
	rng        *rand.Rand
	now        int64
	queue      eventQueue
	seq        uint64
	stats      Stats
	err        error
	trace      []traced
	traceCount int

	// Which kinds of faults this run has.
	scenario                *scenario
	workerFaults, netFaults bool
	// loss is the fraction of clients' messages that are lost.
	loss float64
	// size is the number of coordinators.
	size int
	// leaderLease is set if a leader without a majority steps down before another
	// can be elected, as in the product. Otherwise it leads until it sees a later
	// term.
	leaderLease bool
	// slower stretches the time between faults in a long run.
	slower int64

	net      *network
	coords   []*coord
	truth    *truth
	workers  []*worker
	client   *client
	injector *injector
	oracle   *oracle
	devices  *devices
	limits   *limits
	sharing  *sharing
	pools    *pools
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
	s.injector = &injector{sim: s}
	s.injector.setFaults()
	s.devices, s.limits, s.sharing, s.pools = newDevices(s), newLimits(s), newSharing(s), newPools(s)
	s.injector.pauses, s.leaderLease, s.slower = s.scenario != nil || s.chance(0.7), s.scenario != nil || s.chance(0.8) || opts.Only == FaultsOfCoordinators, 1
	s.trace = make([]traced, cmp.Or(opts.TraceLen, 80))
	if s.chance(0.03) {
		s.slower = 20
	}
	// A packet may take a second here, and a round trip two.
	lease := time.Duration(4+s.rng.IntN(5)) * time.Second
	o := engine.Options{
		WorkerLease: lease, ReconnectGrace: 3 * time.Second, ProbeGrace: 3 * time.Second, ReturnGrace: max(time.Duration(30+s.rng.IntN(30))*time.Second, lease),
		CountUsage:      true,
		KeepJobs:        pick(s, 3, 8, 10_000),
		KeepAge:         time.Duration(pick(s, 5, keepLong)) * time.Second,
		SnapshotRecords: uint64(pick(s, 5, 20, 100, 100_000)),
		Scheduler:       scheduler.Options{Target: time.Duration(pick(s, 1, 50, 500)) * time.Millisecond, MaxLease: uint64(pick(s, 2, 16, 1<<16))},
	}
	if (slotQueues{s}).hasBursts() {
		o.Scheduler.Target = 500 * time.Millisecond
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
		s.deadline = s.calmAt + 20*second // it also makes runs hang, which takes long to see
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
	s.after(s.between(0, 100*millisecond), s.client.step)
	s.after(s.between(0, second), s.injector.step)
	s.after(s.between(0, second), s.injector.gossipHint)
	s.after(s.calmAt, s.stopFaults)
	s.devices.start()
	s.limits.start()
	s.sharing.start()
	s.pools.start()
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
	s.oracle.multiNode.checkHolds()
	if s.calm && s.finished() {
		return false
	}
	if s.now > s.deadline {
		s.failf("%s", s.describeStuck())
	}
	return s.err == nil
}

func (s *sim) failf(format string, args ...any) {
	if s.err != nil {
		return
	}
	f := &Failure{Seed: s.opts.Seed, Replay: s.opts.Command(), What: fmt.Sprintf("seed %d, at %.3f ms: ", s.opts.Seed, float64(s.now)/1000) + fmt.Sprintf(format, args...)}
	for i := max(0, s.traceCount-len(s.trace)); i < s.traceCount; i++ {
		t := s.trace[i%len(s.trace)]
		f.Trace = append(f.Trace, fmt.Sprintf("%10.3f ms  ", float64(t.at)/1000)+fmt.Sprintf(t.format, t.args...))
	}
	s.err = f
}

// tracef keeps an event for the trace. Arguments must not change later.
func (s *sim) tracef(format string, args ...any) {
	s.trace[s.traceCount%len(s.trace)] = traced{s.now, format, args}
	s.traceCount++
}

func (s *sim) after(delay int64, run func()) {
	s.seq++
	heap.Push(&s.queue, event{s.now + delay, s.seq, run})
}

// between returns a random duration, biased towards lo: most delays are short,
// and the interesting ones are not.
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

// Add adds the counts of o to s.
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
	s.Queued += o.Queued
	s.Accounts += o.Accounts
	s.AtQuota += o.AtQuota
	s.AtPoolLimit += o.AtPoolLimit
}

func (s *sim) worker(node string) *worker {
	for _, w := range s.workers {
		if w.node == node {
			return w
		}
	}
	return nil
}

func (s *sim) engineIsLive(core *engine.Core) bool {
	for _, c := range s.coords {
		if c.up && c.core == core {
			return true
		}
	}
	return false
}

// anyLeader returns a coordinator that believes that it leads, or nil.
func (s *sim) anyLeader() *coord {
	var all []*coord
	for _, c := range s.coords {
		if c.leads() {
			all = append(all, c)
		}
	}
	if len(all) == 0 {
		return nil
	}
	return pick(s, all...)
}

// delay returns the latency of one message on a stream.
func (s *sim) delay() int64 {
	if s.calm {
		return 200
	}
	if s.chance(0.02) {
		return s.between(50, second) // a lost packet, sent again
	}
	return s.between(50, 60*millisecond)
}

// stopFaults ends all faults. From here on every job must finish.
func (s *sim) stopFaults() {
	s.tracef("the faults stop")
	s.calm = true
	s.net.heal()
	for _, c := range s.coords {
		c.node.full, c.node.slow, c.node.failSnap = false, 1, 0
		c.resume()
		c.start()
	}
	for _, w := range s.workers {
		s.after(0, func() {
			w.resume()
			if w.alive {
				w.restartAgent()
			}
			// A drained worker takes no work, so replace its process.
			if w.leaving || w.drained {
				w.kill()
			}
			s.after(0, w.start)
			// A last fault, so that no later one can mask its effects.
			if s.netFaults && s.chance(0.5) {
				w.reorderHellos()
			}
		})
	}
	// Clients retry unanswered submits.
	var again func()
	again = func() {
		s.client.retrySubmits()
		s.after(100*millisecond, again)
	}
	s.after(0, again)
	// An array of 10^8 would run for ever.
	s.after(second, s.cancelHuge)
}

// huge is the size of an array that is never run to its end here.
const huge = 100_000_000

func (s *sim) cancelHuge() {
	s.after(second, s.cancelHuge)
	l := s.anyLeader()
	if l == nil {
		return
	}
	st := l.core.State()
	for _, id := range st.JobIDs() {
		if j := st.Job(id); j.Size == huge && !j.Terminal() && !j.Proto().GetCancelled() {
			l.do(&journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: &journalv1.Cancel{Job: id, Terminate: true}}}, nil)
		}
	}
}

// finished reports whether all work has ended and the cluster has recovered.
func (s *sim) finished() bool {
	l := s.anyLeader()
	if l == nil || len(l.inbox) > 0 || s.truth.replica.LiveJobs() > 0 || l.core.State().LiveJobs() > 0 {
		return false
	}
	for _, sub := range s.client.submits {
		if sub.job == 0 && !sub.refused && s.opts.Bug != BugGrantEarly {
			return false
		}
	}
	for _, c := range s.coords {
		if c.node.config != fullConfig(s.size) || c.node.mem.joining {
			return false
		}
	}
	for _, w := range s.workers {
		if !w.alive || len(w.spool) > 0 || len(w.leases) > 0 {
			return false
		}
	}
	return true
}

// describeStuck lists what has not ended, with the scheduler's reasons.
func (s *sim) describeStuck() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d s after the last fault the work has not ended", (s.now-s.calmAt)/second)
	for _, c := range s.coords {
		fmt.Fprintf(&b, "\n  %v: up %v, leads %v, members %03b, voters %03b, term %d, records %d to %d, committed %d of %d",
			c, c.up, c.leads(), c.node.config.members, c.node.config.voters, c.node.mem.term, c.node.mem.snapIndex, c.node.mem.last(), c.node.commit, s.truth.last())
	}
	st := s.truth.replica
	for _, id := range st.JobIDs() {
		if j := st.Job(id); !j.Terminal() {
			r := scheduler.Explain(st, j, nil)
			fmt.Fprintf(&b, "\n  job %d is %s, counts %v: %s", id, r.GetState(), j.Counts(), r.GetReason())
			for _, l := range j.Leases() {
				l := st.Lease(l)
				fmt.Fprintf(&b, "\n    lease %d of worker %s: %d remain, %d run, %d asked back", l.ID, st.Worker(l.Worker).Name(), l.Remaining(), l.Running(), l.AskedBack())
			}
		}
	}
	for _, w := range s.workers {
		fmt.Fprintf(&b, "\n  worker %s: alive %v, connected %v, spool %d, leases %d", w.node, w.alive, w.session != nil && w.welcomed, len(w.spool), len(w.leases))
	}
	return b.String()
}

// checkEnd checks the final state and the clients' history.
func (s *sim) checkEnd() {
	st := s.truth.replica
	for _, id := range st.JobIDs() {
		j := st.Job(id)
		c := j.Counts()
		if j.MultiNode() == nil && c.GetSucceeded()+c.GetFailed() != j.Size || !j.Terminal() || len(j.Leases()) > 0 {
			s.failf("job %d has ended with %v of %d tasks, %d leases", id, c, j.Size, len(j.Leases()))
		}
	}
	keys := map[string]uint64{}
	for _, id := range st.JobIDs() {
		k := st.Job(id).Key
		if keys[k] != 0 {
			s.failf("jobs %d and %d come from one submit", keys[k], id)
		}
		keys[k] = id
	}
	s.oracle.checkAckedKept()
	s.client.checkHistory()
}
