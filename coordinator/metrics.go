// SPDX-License-Identifier: Apache-2.0

package coordinator

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/volley-batch/volley/coordinator/dispatch"
	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/scheduler"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/sys/usage"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// scrapeTimeout is how long a scrape waits for the engine.
	scrapeTimeout = 2 * time.Second
	// maxSeries bounds the queues, pools, users and groups with series of their own,
	// since any user can invent queue names. The rest is summed up as otherSeries.
	maxSeries   = 100
	otherSeries = "(other)"
)

// collector exports the metrics of one coordinator. Cluster metrics come from
// its applied state: every coordinator has them, and a follower may lag. Only
// the leader has sessions.
type collector struct {
	engine   *engine.Engine
	dispatch *dispatch.Dispatcher
	version  string
	log      *slog.Logger
	usage    usageCounters
}

func desc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("volley_"+name, help, labels, nil)
}

var (
	coordinatorInfoDesc = desc("coordinator_info", "The coordinator; always 1.", "id", "version", "cluster")
	leaderDesc          = desc("coordinator_leader", "1 while this coordinator leads.")
	termDesc            = desc("coordinator_term", "Raft term; it grows with every election.")
	sessionsDesc        = desc("coordinator_sessions", "Workers that are connected to this coordinator.")
	cpuDesc             = desc("coordinator_cpu_seconds_total", "CPU time of the process.")
	rssDesc             = desc("coordinator_resident_bytes", "Memory of the process.")
	batchesDesc         = desc("journal_batches_total", "Batches that were proposed since the start.")
	bytesDesc           = desc("journal_bytes_total", "Bytes that were proposed since the start.")
	syncsDesc           = desc("journal_syncs_total", "Writes to the log since the start that waited for the disk.")
	logBytesDesc        = desc("journal_log_bytes", "Size of the log.")
	replayDesc          = desc("journal_records_since_snapshot", "Records that a restart replays.")
	freeDesc            = desc("journal_free_bytes", "Free space in the file system of the journal; 0 if unknown.")
	lowSpaceDesc        = desc("journal_low_space", "1 while new jobs are refused for lack of disk space.")
	gaveUpDesc          = desc("gang_searches_given_up_total", "Placement searches for a multi-node job that hit their step limit.")
	preemptedDesc       = desc("preempted_tasks_total", "Tasks that were stopped for other jobs.")
	preemptedLostDesc   = desc("preempted_unsaved_seconds_total", "Work that those tasks had not saved when they were told to stop.")
	notifyWaitingDesc   = desc("notification_events_waiting", "Events that a receiver has yet to be told.", "receiver")
	notifySentDesc      = desc("notifications_sent_total", "Messages that were delivered.", "receiver")
	notifyFailedDesc    = desc("notifications_failed_total", "Messages that were given up.", "receiver")
	poolMachinesDesc    = desc("pool_machines", "Machines of launches that have not ended.", "pool")
	poolComingDesc      = desc("pool_machines_coming", "Those whose workers have yet to join.", "pool")
	poolPausedDesc      = desc("pool_paused", "1 while a pool launches nothing, after failures.", "pool")
	poolCostDesc        = desc("pool_cost_total", "What its machines have cost, in the currency of their prices.", "pool")
	poolTimeDesc        = desc("pool_machine_seconds_total", "How long they have run.", "pool")
	nodesDesc           = desc("nodes", "Nodes by state.", "state")
	devicesDesc         = desc("devices", "GPUs by pool and state, without those of lost or departed nodes.", "pool", "state")
	allocatedDesc       = desc("devices_given", "GPUs allocated to tasks; shares count as fractions.", "pool")
	jobsDesc            = desc("jobs", "Jobs that have not ended.", "queue")
	tasksDesc           = desc("tasks", "Tasks of jobs that have not ended, by state.", "queue", "state")
)

func (c *collector) Describe(to chan<- *prometheus.Desc) {
	for _, d := range slices.Concat(userDescs.all(), groupDescs.all(), usageDescs[:], []*prometheus.Desc{
		coordinatorInfoDesc, leaderDesc, termDesc, sessionsDesc, cpuDesc, rssDesc, batchesDesc, bytesDesc, syncsDesc, logBytesDesc, replayDesc, freeDesc,
		lowSpaceDesc, gaveUpDesc, preemptedDesc, preemptedLostDesc, nodesDesc, devicesDesc, allocatedDesc, jobsDesc, tasksDesc,
		quotaDesc, quotaUsedDesc, notifyWaitingDesc, notifySentDesc, notifyFailedDesc,
		poolMachinesDesc, poolComingDesc, poolPausedDesc, poolCostDesc, poolTimeDesc,
	}) {
		to <- d
	}
}

func (c *collector) Collect(to chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		to <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	counter := func(d *prometheus.Desc, v float64, labels ...string) {
		to <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, v, labels...)
	}
	st := c.engine.Journal().Stats()
	gauge(leaderDesc, boolMetric(c.engine.Leading()))
	gauge(termDesc, float64(st.Term))
	gauge(sessionsDesc, float64(len(c.dispatch.GossipAddrs())))
	u := usage.Self()
	counter(cpuDesc, (u.User + u.System).Seconds())
	gauge(rssDesc, float64(u.RSS))
	batches, bytes := c.engine.Proposed()
	counter(batchesDesc, float64(batches))
	counter(bytesDesc, float64(bytes))
	counter(gaveUpDesc, float64(c.engine.MultiNodeSearchesGivenUp()))
	counter(syncsDesc, float64(st.Syncs))
	gauge(logBytesDesc, float64(st.LogBytes))
	gauge(replayDesc, float64(st.RecordsSinceSnapshot))
	gauge(freeDesc, float64(st.FreeBytes))
	gauge(lowSpaceDesc, boolMetric(st.LowSpace))

	ctx, cancel := context.WithTimeout(context.Background(), scrapeTimeout)
	defer cancel()
	t := newStateMetrics()
	if err := c.engine.ViewLocal(ctx, t.collect); err != nil {
		c.log.Debug("metrics without the state", "error", err)
		return
	}
	gauge(coordinatorInfoDesc, 1, st.NodeID, c.version, t.cluster)
	counter(preemptedDesc, float64(t.preempted))
	counter(preemptedLostDesc, float64(t.preemptedLostMS)/1000)
	exportShares(t.shares, gauge)
	if c.engine.Leading() {
		c.usage.exportCounters(t.usage, counter)
	}
	exportQuotas(t.quotas, gauge)
	for _, r := range t.receivers {
		gauge(notifyWaitingDesc, float64(r.GetWaiting()), r.GetReceiver().GetName())
		counter(notifySentDesc, float64(r.GetSent()), r.GetReceiver().GetName())
		counter(notifyFailedDesc, float64(r.GetFailed()), r.GetReceiver().GetName())
	}
	for pool, info := range t.launching {
		gauge(poolMachinesDesc, float64(info.GetMachines()), pool)
		gauge(poolComingDesc, float64(info.GetMachinesComing()), pool)
		gauge(poolPausedDesc, boolMetric(info.GetPausedReason() != ""), pool)
		counter(poolCostDesc, info.GetCost(), pool)
		counter(poolTimeDesc, float64(info.GetMachineMs())/1000, pool)
	}
	for name, n := range t.nodes {
		gauge(nodesDesc, float64(n), name)
	}
	for pool, p := range capSeries(t.pools, (*poolTally).add) {
		for name, n := range p.states {
			gauge(devicesDesc, float64(n), pool, name)
		}
		gauge(allocatedDesc, float64(p.allocatedMilli)/1000, pool)
	}
	for queue, q := range capSeries(t.queues, (*queueTally).add) {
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

// stateMetrics are the counts taken from the state.
type stateMetrics struct {
	preempted, preemptedLostMS uint64

	cluster string
	nodes   map[string]int
	pools   map[string]*poolTally
	queues  map[string]*queueTally
	shares  []*volleyv1.ShareInfo
	quotas  []*volleyv1.QuotaInfo
	usage   []usageSum

	receivers []*volleyv1.ReceiverStatus
	// launching has the pools with a provider.
	launching map[string]*volleyv1.PoolInfo
}

type poolTally struct {
	states         map[string]int
	allocatedMilli uint64 // allocated thousandths of a GPU
}

func (p *poolTally) add(o *poolTally) {
	for name, n := range o.states {
		p.states[name] += n
	}
	p.allocatedMilli += o.allocatedMilli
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
	// Export all states always: a series that comes and goes cannot be summed.
	for _, name := range []string{"ready", "draining", "drained", "lost", "left"} {
		t.nodes[name] = 0
	}
	return t
}

func deviceStateLabel(d volleyv1.DeviceState) string {
	return strings.ToLower(strings.TrimPrefix(d.String(), "DEVICE_STATE_"))
}

// nodeStatusLabel returns the state of a node as in ListNodes, ignoring its
// session.
func nodeStatusLabel(w *state.Worker) string {
	switch {
	case w.Status == state.NodeReady:
		return "ready"
	case w.IsDrained():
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
	t.launching = map[string]*volleyv1.PoolInfo{}
	for _, p := range st.Launches().Pools() {
		t.launching[p.GetPool()] = &volleyv1.PoolInfo{Pool: &volleyv1.Pool{Name: p.GetPool()}}
		st.Launches().Describe(t.launching[p.GetPool()], time.Now().UnixMilli())
	}
	t.cluster, t.shares, t.quotas = st.ClusterID(), scheduler.ShareInfos(st), st.Quotas().List()
	t.preempted, t.preemptedLostMS = st.Preemptions().Totals()
	t.usage = sumUsage(st)
	for _, b := range st.Outboxes().All() {
		t.receivers = append(t.receivers, b.Status())
	}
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
			p.allocatedMilli += uint64(d.UsedMilli)
		}
	}
	for name, n := range st.JobIndex().Queues() {
		t.queues[name] = &queueTally{n.Jobs, n.Pending, n.Runnable, n.Starting, n.Running}
	}
}

// capSeries keeps the first names of a table and merges the rest into one row,
// so that at most maxSeries remain.
func capSeries[T any](table map[string]*T, add func(*T, *T)) map[string]*T {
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
