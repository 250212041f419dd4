// SPDX-License-Identifier: Apache-2.0

package score

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/data/metrichistory"
	"github.com/volley-batch/volley/internal/text"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// CheckScore says why the metric.score of a job cannot work.
func CheckScore(spec *volleyv1.JobSpec) error {
	m := spec.GetMetric()
	isMean := m.GetScore() == volleyv1.Score_SCORE_MEAN
	switch {
	case volleyv1.Score_name[int32(m.GetScore())] == "":
		return errors.New("metric.score must be last, best or mean of last N")
	case isMean != (m.GetMeanOfLast() > 0), m.GetMeanOfLast() > metrichistory.KeptLast:
		return fmt.Errorf("metric.score can be the mean of the last 1 to %d values, not %d", metrichistory.KeptLast, m.GetMeanOfLast())
	case !Of(m).IsLast() && spec.GetSpace().GetMap() != nil:
		return errors.New("metric.score chooses from the history of a task, and the tasks of a map have none")
	}
	return nil
}

// CheckOver says why the metric.over of a job cannot work. It accepts any name for a table that is not read yet.
func CheckOver(spec *volleyv1.JobSpec) error {
	over, sweep := spec.GetMetric().GetOver(), spec.GetSpace().GetSweep()
	if len(over) == 0 {
		return nil
	}
	if sweep == nil {
		return errors.New("metric.over names parameters of a sweep, and this job has no `sweep`")
	}
	names := slices.Clone(sweep.GetTable().GetColumns())
	copy(names, sweep.GetTable().GetHeaders())
	for _, p := range sweep.GetParams() {
		name := cmp.Or(p.GetWrittenName(), p.GetName())
		names = append(names, name)
		if sweep.GetPoints() > 0 && p.GetRepeat() == 0 && slices.Contains(over, name) {
			return fmt.Errorf("metric.over: this sampler draws one %s for each point; to run each point with several, write `%[1]s: {repeat: 3}`", name)
		}
	}
	isOfRows := sweep.GetSampler() == volleyv1.Sampler_SAMPLER_LIST || sweep.GetSampler() == volleyv1.Sampler_SAMPLER_FILE
	if isOfRows && sweep.GetTable() == nil {
		return nil
	}
	for _, name := range over {
		if len(names) > 0 && !slices.Contains(names, name) {
			return fmt.Errorf("metric.over: the sweep has no parameter %q, only %s", text.Clip(name, 60), text.Clip(strings.Join(names, ", "), 300))
		}
	}
	return nil
}

// CheckPer says why the metric.per of a job cannot work. It accepts any name for a table that is not read yet.
func CheckPer(spec *volleyv1.JobSpec) error {
	m := spec.GetMetric()
	sweep := spec.GetSpace().GetSweep()
	if IsPerValue(m) && sweep == nil {
		return errors.New("metric.per names parameters of a sweep, and this job has no `sweep`")
	}
	names := slices.Clone(sweep.GetTable().GetColumns())
	copy(names, sweep.GetTable().GetHeaders())
	for _, p := range sweep.GetParams() {
		names = append(names, cmp.Or(p.GetWrittenName(), p.GetName()))
	}
	isOfRows := sweep.GetSampler() == volleyv1.Sampler_SAMPLER_LIST || sweep.GetSampler() == volleyv1.Sampler_SAMPLER_FILE
	areNamesKnown := !isOfRows || sweep.GetTable() != nil
	for i, name := range m.GetPer() {
		switch {
		case slices.Contains(m.GetOver(), name):
			return fmt.Errorf("metric.per: %q is also in metric.over, which takes the mean over its values", text.Clip(name, 60))
		case slices.Contains(m.GetPer()[:i], name):
			return fmt.Errorf("metric.per names %q twice", text.Clip(name, 60))
		case areNamesKnown && !slices.Contains(names, name):
			return &UnknownPerError{name, names}
		}
	}
	return nil
}

// UnknownPerError says that metric.per has a Name that is none of the sweep's Params.
type UnknownPerError struct {
	Name   string
	Params []string
}

func (e *UnknownPerError) Error() string {
	return fmt.Sprintf("metric.per: the sweep has no parameter %q, only %s", text.Clip(e.Name, 60), text.Clip(strings.Join(e.Params, ", "), 300))
}
