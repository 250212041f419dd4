// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"math"

	"github.com/volley-batch/volley/internal/data/metrichistory"
	"github.com/volley-batch/volley/internal/job/score"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/selfreport"
)

// withScore puts the score of an attempt in place of its last value. history may be nil. If the attempt has resumed,
// the coordinator takes the earlier ones into account.
func withScore(sum selfreport.Summary, metric *volleyv1.Metric, history *volleyv1.HistoryUpdate) selfreport.Summary {
	rule := score.Of(metric)
	if rule.IsLast() {
		return sum
	}
	h := metrichistory.History{Main: metric.GetName()}
	_ = h.Merge(history.GetHistory()) // this process has encoded it
	if !sum.HasMetric {
		sum.Metric = math.NaN()
	}
	sum.Metric = rule.OfTask(h.MainSeries(), sum.Metric)
	sum.HasMetric = !math.IsNaN(sum.Metric)
	return sum
}
