// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"context"
	"net"
	"os"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/volley-batch/volley/internal/cluster/scrape"
	"github.com/volley-batch/volley/worker/gpu"
)

var (
	runningDesc   = prometheus.NewDesc("volley_worker_running_tasks", "Tasks that run on this node.", nil, nil)
	waitingDesc   = prometheus.NewDesc("volley_worker_waiting_tasks", "Tasks that were leased to this node and have not started.", nil, nil)
	leasesDesc    = prometheus.NewDesc("volley_worker_leases", "Leases that this node holds.", nil, nil)
	finishedDesc  = prometheus.NewDesc("volley_worker_finished_tasks_total", "Tasks that have ended since the agent began.", nil, nil)
	unackedDesc   = prometheus.NewDesc("volley_worker_unacknowledged_reports", "Reports in the spool that the coordinator has not acknowledged.", nil, nil)
	restoredDesc  = prometheus.NewDesc("volley_worker_restored_bytes_total", "Bytes of checkpoints that tasks began with, and where they came from: the cache of this node, other workers, or the store.", []string{"from"}, nil)
	givenDesc     = prometheus.NewDesc("volley_worker_given_bytes_total", "Bytes of checkpoints that other workers got from the cache of this node.", nil, nil)
	connectedDesc = prometheus.NewDesc("volley_worker_connected", "1 while the worker has a session with a coordinator.", nil, nil)
	infoDesc      = prometheus.NewDesc("volley_worker_info", "The worker; always 1.", []string{"node", "node_id", "version", "pool", "zone"}, nil)
)

// metricsServer serves the metrics of an agent, and is the collector of those about the agent itself.
type metricsServer struct {
	agent *Agent
	addr  string // where it listens; empty: nowhere yet. Guarded by the state lock.
}

// serve answers GET /metrics at Config.HTTP until ctx ends. If the address is not available, it logs that
// and the worker runs without metrics.
func (c *metricsServer) serve(ctx context.Context) {
	a := c.agent
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", a.cfg.HTTP)
	if err != nil {
		a.log.Warn("cannot listen for metrics; choose another address with --http", "address", a.cfg.HTTP, "error", err)
		return
	}
	a.log.Info("serving metrics", "address", l.Addr().String())
	a.mu.Lock()
	c.addr = l.Addr().String()
	a.mu.Unlock()
	if err := scrape.Serve(ctx, l, c.newPage()); err != nil {
		a.log.Warn("metrics server stopped", "error", err)
	}
}

func (c *metricsServer) newPage() *scrape.Page {
	a := c.agent
	list := []prometheus.Collector{c}
	if a.devs.Monitor() != nil {
		host, err := os.Hostname()
		if err != nil {
			host = a.cfg.Name
		}
		list = append(list, gpu.NewCollector(a.devs.Monitor(), host))
	}
	return scrape.New(a.log, list...)
}

func (c *metricsServer) Describe(to chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{runningDesc, waitingDesc, leasesDesc, finishedDesc, unackedDesc, restoredDesc, givenDesc, connectedDesc, infoDesc} {
		to <- d
	}
}

func (c *metricsServer) Collect(to chan<- prometheus.Metric) {
	a := c.agent
	a.mu.Lock()
	running, waiting, leases, finished, unacked := a.sched.busy, a.core.Unstarted(), len(a.core.Leases()), a.core.Finished(), a.core.Pending()
	connected := 0.0
	if a.link.session != nil {
		connected = 1
	}
	a.mu.Unlock()
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		to <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	gauge(runningDesc, float64(running))
	gauge(waitingDesc, float64(waiting))
	gauge(leasesDesc, float64(leases))
	to <- prometheus.MustNewConstMetric(finishedDesc, prometheus.CounterValue, float64(finished))
	gauge(unackedDesc, float64(unacked))
	c.collectBlocks(to)
	gauge(connectedDesc, connected)
	gauge(infoDesc, 1, a.cfg.Name, a.dir.nodeID, a.cfg.Version, a.cfg.Pool, a.cfg.Zone)
}

// collectBlocks collects the transfers of checkpoint blocks.
func (c *metricsServer) collectBlocks(to chan<- prometheus.Metric) {
	if c.agent.peers.Server != nil {
		to <- prometheus.MustNewConstMetric(givenDesc, prometheus.CounterValue, float64(c.agent.peers.BlockBytesSent()))
	}
	if c.agent.procs == nil {
		return
	}
	o, ok := c.agent.procs.Savers.RestoredBytes()
	if !ok {
		return
	}
	for from, n := range map[string]int64{"cache": o.Cache, "workers": o.Peers, "store": o.Store} {
		to <- prometheus.MustNewConstMetric(restoredDesc, prometheus.CounterValue, float64(n), from)
	}
}
