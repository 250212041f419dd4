// SPDX-License-Identifier: Apache-2.0

package coordinator

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/scrape"
	"github.com/volley-batch/volley/internal/usage"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// collectWithin is how long a scrape waits for the engine.
	collectWithin = 2 * time.Second
	// maxSeries bounds the queues and the pools that have figures of their own:
	// anybody may invent names of queues. The rest is counted as otherSeries.
	maxSeries   = 100
	otherSeries = "(other)"
)

// ErrMetrics is wrapped by the error of Open when the address of the metrics cannot
// be had.
var ErrMetrics = errors.New("listen for metrics")

// serveMetrics answers scrapes on the listener until ctx ends.
func (s *Server) serveMetrics(ctx context.Context, l net.Listener) {
	s.cfg.Logger.Info("serving metrics", "address", l.Addr().String())
	if err := scrape.Serve(ctx, l, scrape.New(s.cfg.Logger, &collector{s})); err != nil {
		s.cfg.Logger.Warn("metrics are served no more", "error", err)
	}
}

// MetricsAddr is the address of the metrics; "": there are none.
func (s *Server) MetricsAddr() string { return s.metricsAddr }

// collector has the figures of one coordinator. Those of the cluster are the ones
// that it has applied: all coordinators have them, and a follower may be behind.
// Sessions are the leader's alone.
type collector struct{ s *Server }

func desc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("volley_"+name, help, labels, nil)
}

var (
	coordinatorInfoDesc = desc("coordinator_info", "The coordinator; always 1.", "id", "version", "cluster")
	leaderDesc          = desc("coordinator_leader", "1 while this coordinator leads.")
	termDesc            = desc("coordinator_term", "Term of the journal: it grows with every election.")
	sessionsDesc        = desc("coordinator_sessions", "Workers that are connected to this coordinator.")
	cpuDesc             = desc("coordinator_cpu_seconds_total", "CPU time of the process.")
	rssDesc             = desc("coordinator_resident_bytes", "Memory of the process.")
	batchesDesc         = desc("journal_batches_total", "Batches that were proposed since the start.")
	bytesDesc           = desc("journal_bytes_total", "Bytes that were proposed since the start.")
	syncsDesc           = desc("journal_syncs_total", "Writes to the log since the start that waited for the disk.")
	logBytesDesc        = desc("journal_log_bytes", "Size of the log.")
	replayDesc          = desc("journal_records_since_snapshot", "Records that a restart replays.")
	freeDesc            = desc("journal_free_bytes", "Room in the file system of the journal; 0: not known.")
	lowSpaceDesc        = desc("journal_low_space", "1 while new jobs are refused for want of room.")
	gaveUpDesc          = desc("gang_searches_given_up_total", "Searches for room for a multi-node job that came to no end within their steps.")
	nodesDesc           = desc("nodes", "Nodes by state.", "state")
	devicesDesc         = desc("devices", "GPUs by pool and state; of nodes that are there.", "pool", "state")
	givenDesc           = desc("devices_given", "GPUs that tasks have, parts of them counted as parts.", "pool")
	jobsDesc            = desc("jobs", "Jobs that have not ended.", "queue")
	tasksDesc           = desc("tasks", "Tasks of jobs that have not ended, by state.", "queue", "state")
)

func (c *collector) Describe(to chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{
		coordinatorInfoDesc, leaderDesc, termDesc, sessionsDesc, cpuDesc, rssDesc, batchesDesc, bytesDesc, syncsDesc, logBytesDesc, replayDesc, freeDesc,
		lowSpaceDesc, gaveUpDesc, nodesDesc, devicesDesc, givenDesc, jobsDesc, tasksDesc,
	} {
		to <- d
	}
}

func (c *collector) Collect(to chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		to <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	counter := func(d *prometheus.Desc, v float64) {
		to <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, v)
	}
	s := c.s
	st := s.engine.Journal().Stats()
	gauge(leaderDesc, boolMetric(s.engine.Leading()))
	gauge(termDesc, float64(st.Term))
	gauge(sessionsDesc, float64(len(s.dispatch.GossipAddrs())))
	u := usage.Self()
	counter(cpuDesc, (u.User + u.System).Seconds())
	gauge(rssDesc, float64(u.RSS))
	batches, bytes := s.engine.Proposed()
	counter(batchesDesc, float64(batches))
	counter(bytesDesc, float64(bytes))
	counter(gaveUpDesc, float64(s.engine.MultiNodeSearchesGivenUp()))
	counter(syncsDesc, float64(st.Syncs))
	gauge(logBytesDesc, float64(st.LogBytes))
	gauge(replayDesc, float64(st.RecordsSinceSnapshot))
	gauge(freeDesc, float64(st.FreeBytes))
	gauge(lowSpaceDesc, boolMetric(st.LowSpace))

	ctx, cancel := context.WithTimeout(context.Background(), collectWithin)
	defer cancel()
	t := newStateMetrics()
	if err := s.engine.ViewLocal(ctx, t.collect); err != nil {
		s.cfg.Logger.Debug("metrics without the state", "error", err)
		return
	}
	gauge(coordinatorInfoDesc, 1, st.NodeID, s.cfg.Version, t.cluster)
	for name, n := range t.nodes {
		gauge(nodesDesc, float64(n), name)
	}
	for pool, p := range bounded(t.pools, (*poolTally).add) {
		for name, n := range p.states {
			gauge(devicesDesc, float64(n), pool, name)
		}
		gauge(givenDesc, float64(p.given)/1000, pool)
	}
	for queue, q := range bounded(t.queues, (*queueTally).add) {
		gauge(jobsDesc, float64(q.jobs), queue)
		for _, part := range []struct {
			state string
			n     uint64
		}{{"pending", q.pending}, {"runnable", q.runnable}, {"starting", q.starting}, {"running", q.running}} {
			gauge(tasksDesc, float64(part.n), queue, part.state)
		}
	}
}

func boolMetric(yes bool) float64 {
	if yes {
		return 1
	}
	return 0
}

// stateMetrics of what the state has.
type stateMetrics struct {
	cluster string
	nodes   map[string]int
	pools   map[string]*poolTally
	queues  map[string]*queueTally
}

type poolTally struct {
	states map[string]int
	given  uint64 // thousandths
}

func (p *poolTally) add(o *poolTally) {
	for name, n := range o.states {
		p.states[name] += n
	}
	p.given += o.given
}

type queueTally struct{ jobs, pending, runnable, starting, running uint64 }

func (q *queueTally) add(o *queueTally) {
	q.jobs += o.jobs
	q.pending += o.pending
	q.runnable += o.runnable
	q.starting += o.starting
	q.running += o.running
}

func newStateMetrics() *stateMetrics {
	t := &stateMetrics{nodes: map[string]int{}, pools: map[string]*poolTally{}, queues: map[string]*queueTally{}}
	// All states are always there: a series that comes and goes cannot be summed.
	for _, name := range []string{"ready", "draining", "drained", "lost", "left"} {
		t.nodes[name] = 0
	}
	return t
}

func deviceStateLabel(d volleyv1.DeviceState) string {
	return strings.ToLower(strings.TrimPrefix(d.String(), "DEVICE_STATE_"))
}

// nodeStatusLabel is the state of a node as ListNodes has it, without its session.
func nodeStatusLabel(w *state.Worker) string {
	switch {
	case w.Status == state.NodeReady:
		return "ready"
	case w.Status == state.NodeDraining && w.Drain() != nil && len(w.Leases()) == 0:
		return "drained"
	case w.Status == state.NodeDraining:
		return "draining"
	case w.Status == state.NodeLeft:
		return "left"
	}
	return "lost"
}

// collect counts what is in the state. It runs in the engine's goroutine.
func (t *stateMetrics) collect(st *state.State) {
	t.cluster = st.ClusterID()
	for _, w := range st.Workers() {
		t.nodes[nodeStatusLabel(w)]++
		if len(w.Devices()) == 0 || w.Status == state.NodeLost || w.Status == state.NodeLeft {
			continue
		}
		p := t.pools[w.Pool()]
		if p == nil {
			p = &poolTally{states: map[string]int{}}
			for _, d := range []volleyv1.DeviceState{
				volleyv1.DeviceState_DEVICE_STATE_READY, volleyv1.DeviceState_DEVICE_STATE_CORDONED, volleyv1.DeviceState_DEVICE_STATE_FAILED,
				volleyv1.DeviceState_DEVICE_STATE_SUSPECT, volleyv1.DeviceState_DEVICE_STATE_GONE,
			} {
				p.states[deviceStateLabel(d)] = 0
			}
			t.pools[w.Pool()] = p
		}
		for i := range w.Devices() {
			d := &w.Devices()[i]
			p.states[deviceStateLabel(d.State())]++
			p.given += uint64(d.UsedMilli)
		}
	}
	for _, id := range st.JobIDs() {
		j := st.Job(id)
		if j.Terminal() {
			continue
		}
		q := t.queues[j.Spec.GetQueue()]
		if q == nil {
			q = &queueTally{}
			t.queues[j.Spec.GetQueue()] = q
		}
		n := j.Counts()
		q.add(&queueTally{1, n.GetPending(), n.GetRunnable(), n.GetStarting(), n.GetRunning()})
	}
}

// bounded is what of a table has figures of its own: the first names, and one row
// for the others.
func bounded[T any](table map[string]*T, add func(*T, *T)) map[string]*T {
	if len(table) <= maxSeries {
		return table
	}
	names := make([]string, 0, len(table))
	for name := range table {
		names = append(names, name)
	}
	slices.Sort(names)
	out := make(map[string]*T, maxSeries)
	for _, name := range names[:maxSeries-1] {
		out[name] = table[name]
	}
	rest := table[names[maxSeries-1]]
	for _, name := range names[maxSeries:] {
		add(rest, table[name])
	}
	out[otherSeries] = rest
	return out
}
