// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"errors"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/data/metrichistory"
	"github.com/volley-batch/volley/internal/job/score"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

func readScore(d *decoder, n *node, path string, m *volleyv1.Metric) {
	words := strings.Join(strings.Fields(strings.ToLower(n.text)), " ")
	digits, isMean := strings.CutPrefix(strings.Replace(words, " the ", " ", 1), "mean of last ")
	count, err := strconv.ParseUint(digits, 10, 32)
	switch {
	case words == "last":
	case words == "best":
		m.Score = volleyv1.Score_SCORE_BEST
	case !isMean:
		d.errorf(n, path, "write `score: best`, or `score: mean of last 5`", "%s must be last, best or mean of last N, not %s", path, n.describe())
	case err != nil || count < 1 || count > metrichistory.KeptLast:
		d.errorf(n, path, "", "%s can be the mean of the last 1 to %d values, not %s", path, metrichistory.KeptLast, clip(digits, 60))
	default:
		m.Score, m.MeanOfLast = volleyv1.Score_SCORE_MEAN, uint32(count)
	}
}

func readMetricOver(d *decoder, n *node, path string, m *volleyv1.Metric) {
	for _, item := range oneOrMany(n) {
		if name, ok := d.text(item, path); ok {
			m.Over = append(m.Over, name)
		}
	}
}

func readMetricPer(d *decoder, n *node, path string, m *volleyv1.Metric) {
	for _, item := range oneOrMany(n) {
		if name, ok := d.text(item, path); ok {
			m.Per = append(m.Per, name)
		}
	}
}

// checkScore checks metric.score, metric.over and metric.per against the tasks of the job.
func checkScore(r *report, spec *volleyv1.JobSpec, root *node) {
	if err := score.CheckScore(spec); err != nil {
		r.errorf(root.get("metric").get("score"), "metric.score", "", "%v", err)
	}
	if err := score.CheckOver(spec); err != nil && !r.failed() { // a sweep with errors may lack parameters
		r.errorf(root.get("metric").get("over"), "metric.over", "", "%v", err)
	}
	if err := score.CheckPer(spec); err != nil && !r.failed() {
		r.errorf(root.get("metric").get("per"), "metric.per", hintForPer(err), "%v", err)
	}
}

func hintForPer(err error) string {
	if unknown, ok := errors.AsType[*score.UnknownPerError](err); ok {
		if near := sharding.NearestWord(unknown.Name, unknown.Params); near != "" {
			return "did you mean " + near + "?"
		}
	}
	return ""
}
