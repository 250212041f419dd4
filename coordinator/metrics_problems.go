// SPDX-License-Identifier: Apache-2.0

package coordinator

import (
	"context"
	"log/slog"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/volley-batch/volley/internal/cluster/health"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

var (
	problemsDesc    = desc("problems", "Problems of the cluster by kind; only from the leader.", "kind", "severity")
	problemInfoDesc = desc("problem_info", "One problem, for the first 100 of each kind; always 1.", "kind", "severity", "subject")
)

// problemCollector exports the list of problems. Followers export none, since only the leader hears the workers.
type problemCollector struct {
	leads   func() bool
	service volleyv1.ProblemServiceServer
	log     *slog.Logger
}

func (c *problemCollector) Describe(to chan<- *prometheus.Desc) {
	to <- problemsDesc
	to <- problemInfoDesc
}

func (c *problemCollector) Collect(to chan<- prometheus.Metric) {
	if !c.leads() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), scrapeTimeout+peerTimeout)
	defer cancel()
	list, err := c.service.ListProblems(ctx, &volleyv1.ListProblemsRequest{})
	if err != nil {
		c.log.Debug("metrics without the problems", "error", err)
		return
	}
	counts := map[string]int{}
	for _, p := range list.GetProblems() {
		counts[p.GetKind()]++
		if counts[p.GetKind()] <= maxSeries && isLabel(p.GetSubject()) {
			to <- prometheus.MustNewConstMetric(problemInfoDesc, prometheus.GaugeValue, 1, p.GetKind(), p.GetSeverity(), p.GetSubject())
		}
	}
	for _, rule := range health.Rules() {
		to <- prometheus.MustNewConstMetric(problemsDesc, prometheus.GaugeValue, float64(counts[rule.Kind.Name]), rule.Kind.Name, rule.Kind.Severity)
	}
}
