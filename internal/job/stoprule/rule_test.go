// SPDX-License-Identifier: Apache-2.0

package stoprule

import (
	"fmt"
	"math"
	"strings"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func jobWith(stop *volleyv1.StopRule, goal volleyv1.Goal) *volleyv1.JobSpec {
	return &volleyv1.JobSpec{Stop: stop, Metric: &volleyv1.Metric{Name: "loss", Goal: goal}, Space: &volleyv1.Space{Kind: &volleyv1.Space_Array{Array: 9}}}
}

// Tasks run one after the other, with a value for each step from 1. A verdict is TASK@STEP:VALUE>CUTOFF.
func TestVerdicts(t *testing.T) {
	t.Parallel()
	nan := math.NaN()
	for name, tt := range map[string]struct {
		stop   *volleyv1.StopRule
		curves [][]float64
		want   string
	}{
		"best third":    {&volleyv1.StopRule{Method: asha}, [][]float64{{1}, {5}, {3}, {2}, {4}}, "2@1:3>1 4@1:4>2"},
		"only at rungs": {&volleyv1.StopRule{Method: asha}, [][]float64{{1, 1, 1}, {1, 1, 1}, {1, 9, 1}, {1, 1, 9}}, "3@3:9>1"},
		"min and max":   {&volleyv1.StopRule{Method: asha, MinStep: 2, MaxStep: 4, Factor: 2, MinTasks: 2}, [][]float64{{1, 1, 1, 1}, {9, 1, 9, 9}, {1, 2}}, "2@2:2>1"},
		"diverged":      {&volleyv1.StopRule{Method: asha}, [][]float64{{nan}, {nan}, {nan}, {9}}, "2@1:NaN>NaN"},
		"median":        {&volleyv1.StopRule{Method: median}, [][]float64{{1}, {2}, {3}, {4}, {2.75}, {2.75}}, "4@1:2.75>2.5"},
		"best so far":   {&volleyv1.StopRule{Method: median, MinTasks: 2}, [][]float64{{5, 4, 1}, {3, 9, 2}, {1, nan}}, "1@3:2>1 2@2:NaN>6.5"},
	} {
		for goal, sign := range map[volleyv1.Goal]float64{volleyv1.Goal_GOAL_MIN: 1, volleyv1.Goal_GOAL_MAX: -1} {
			table := NewTable(jobWith(tt.stop, goal))
			var got []string
			for task, curve := range tt.curves {
				s := &volleyv1.MetricSeries{}
				for i, v := range curve {
					s.Steps, s.Values = append(s.Steps, uint64(i+1)), append(s.Values, sign*v)
					atRung := table.Record(uint64(task), s)
					if stop := table.Judge(uint64(task)); atRung != nil && stop != nil {
						got = append(got, fmt.Sprintf("%d@%d:%v>%v", task, stop.Step, sign*stop.Value, sign*stop.Cutoff))
						break
					}
				}
				if again := table.Record(uint64(task), s); again != nil {
					t.Errorf("%s: task %d is recorded twice", name, task)
				}
			}
			if strings.Join(got, " ") != tt.want {
				t.Errorf("%s, %s: %v, want %s", name, goal, got, tt.want)
			}
		}
	}
}

func TestNoStopByLaterStepsOrAtTheEnd(t *testing.T) {
	t.Parallel()
	table := NewTable(jobWith(&volleyv1.StopRule{Method: asha}, volleyv1.Goal_GOAL_MIN))
	for task, step := range []uint64{200, 200, 100, 200} {
		table.Record(uint64(task), &volleyv1.MetricSeries{Steps: []uint64{step}, Values: []float64{float64(task)}})
	}
	if early, late := table.Judge(2), table.Judge(3); early != nil || late == nil {
		t.Errorf("at step 100: %v; at step 200: %v", early, late)
	}
	table.NoteFinished(0)
	if stop := table.Judge(3); stop != nil {
		t.Errorf("at the last step: %v", stop)
	}
}

func TestCheck(t *testing.T) {
	t.Parallel()
	for want, change := range map[string]func(*volleyv1.JobSpec){
		"<nil>":           func(*volleyv1.JobSpec) {},
		"asha or median":  func(s *volleyv1.JobSpec) { s.Stop.Method = 7 },
		"needs a metric":  func(s *volleyv1.JobSpec) { s.Metric = nil },
		"multi-node":      func(s *volleyv1.JobSpec) { s.MultiNode = &volleyv1.MultiNode{} },
		"neither":         func(s *volleyv1.JobSpec) { s.Space.Kind = &volleyv1.Space_Map{Map: &volleyv1.Map{}} },
		"stop.maxStep 1 ": func(s *volleyv1.JobSpec) { s.Stop.MaxStep = 1 },
		"stop.factor 1 ":  func(s *volleyv1.JobSpec) { s.Stop.Factor = 1 },
		"not of median":   func(s *volleyv1.JobSpec) { s.Stop.Method, s.Stop.Factor = median, 2 },
		"stop.minTasks 1": func(s *volleyv1.JobSpec) { s.Stop.MinTasks = 1 },
	} {
		spec := jobWith(&volleyv1.StopRule{Method: asha}, volleyv1.Goal_GOAL_MIN)
		change(spec)
		if err := Check(spec); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}

func TestRungsCompareScores(t *testing.T) {
	t.Parallel()
	const last, best, mean = volleyv1.Score_SCORE_UNSPECIFIED, volleyv1.Score_SCORE_BEST, volleyv1.Score_SCORE_MEAN
	for _, tt := range []struct {
		score   volleyv1.Score
		curve   []float64
		stopped bool
	}{
		{last, []float64{9, 1, 6}, true},
		{best, []float64{9, 1, 6}, false},
		{mean, []float64{9, 1, 6}, false},
		{mean, []float64{1, 9, 4}, true},
		{best, []float64{1, 1, math.NaN()}, true},
	} {
		spec := jobWith(&volleyv1.StopRule{Method: asha, MinStep: 3, MinTasks: 2}, volleyv1.Goal_GOAL_MIN)
		spec.Metric.Score, spec.Metric.MeanOfLast = tt.score, 2
		table := NewTable(spec)
		for task, curve := range [][]float64{{5, 5, 5}, tt.curve} {
			table.Record(uint64(task), &volleyv1.MetricSeries{Steps: []uint64{1, 2, 3}, Values: curve})
		}
		stop := table.Judge(1)
		if (stop != nil) != tt.stopped {
			t.Errorf("%s of %v: %v", tt.score, tt.curve, stop)
		}
	}
}

func TestValuesWithStepsReplacePrintedOnes(t *testing.T) {
	t.Parallel()
	table := NewTable(&volleyv1.JobSpec{
		Metric: &volleyv1.Metric{Name: "loss", Goal: volleyv1.Goal_GOAL_MIN, Printed: true}, Stop: &volleyv1.StopRule{Method: median, MinTasks: 2},
	})
	for task, tt := range []struct {
		value                float64
		isPrinted, isStopped bool
	}{
		{1, true, false},
		{2, true, true},
		{5, false, false},
		{9, true, false},
		{6, false, true},
	} {
		table.Record(uint64(task), &volleyv1.MetricSeries{Counted: tt.isPrinted, Steps: []uint64{1}, Values: []float64{tt.value}})
		if isStopped := table.Judge(uint64(task)) != nil; isStopped != tt.isStopped {
			t.Errorf("task %d is stopped: %t, want %t", task, isStopped, tt.isStopped)
		}
	}
}
