// SPDX-License-Identifier: Apache-2.0

package jobresults

import (
	"bytes"
	"math"
	"strings"

	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/internal/data/filelist"
	"github.com/volley-batch/volley/internal/data/results"
	"github.com/volley-batch/volley/internal/job/score"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// NoMetric is the error for a request to sort a job that has no metric.
func NoMetric(job uint64) error {
	return request.Invalid("job %d has no metric to sort by: give it one under `metric` in the job file", job)
}

// MetricOf returns the named number in a task's reported results, or NaN.
func MetricOf(output []byte, name string) float64 {
	output = filelist.Skip(output)
	// Skip parsing a long output that does not contain the name.
	if last := name[strings.LastIndexByte(name, '.')+1:]; len(output) > 1<<10 && !strings.ContainsFunc(last, func(r rune) bool { return r > '~' || r == '"' || r == '\\' }) && !bytes.Contains(output, []byte(last)) {
		return math.NaN()
	}
	o, _, err := results.Parse(output)
	if err != nil {
		return math.NaN()
	}
	v, ok, err := o.Metric(name)
	if !ok || err != nil {
		return math.NaN()
	}
	return v
}

// ScoreOf returns the score of a task with these reported results and this history of the metric, or NaN.
func ScoreOf(metric *volleyv1.Metric, output []byte, history *volleyv1.MetricSeries) float64 {
	rule, name := score.Of(metric), metric.GetName()
	result := MetricOf(output, name)
	key := name[strings.LastIndexByte(name, '.')+1:]
	if math.IsNaN(result) && !bytes.Contains(output, []byte(`"`+key+`"`)) { // as after a resume with nothing left to train
		return rule.OfValues(history.GetValues())
	}
	return rule.OfTask(history, result)
}
