// SPDX-License-Identifier: Apache-2.0

package render

import (
	"fmt"
	"math"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TaskState is the name of a task's state. One that was stopped early has succeeded, and is STOPPED to users.
func TaskState(c *volleyv1.Child) string {
	if c.GetStopped() != nil {
		return "STOPPED"
	}
	return Enum(c.GetState())
}

// EarlyStop describes the comparison that has stopped a task, as in "by asha at step 3: …".
func EarlyStop(s *volleyv1.EarlyStop, metric string) string {
	head, metric := fmt.Sprintf("by %s at step %d", strings.ToLower(Enum(s.GetMethod())), s.GetStep()), Clean(metric)
	switch {
	case math.IsNaN(s.GetValue()):
		return fmt.Sprintf("%s: its %s was not a finite number", head, metric)
	case s.GetMethod() == volleyv1.StopMethod_STOP_METHOD_MEDIAN:
		return fmt.Sprintf("%s: its best %s, %s, was worse than %s, the median of %s there", head, metric, Number(s.GetValue()), Number(s.GetCutoff()), Plural(s.GetTasks()-1, "other task"))
	}
	return fmt.Sprintf("%s: its %s of %s ranked %d of %s there, and it needed %s to go on", head, metric, Number(s.GetValue()), s.GetBetter()+1, Plural(s.GetTasks(), "task"), Number(s.GetCutoff()))
}

// Sparkline draws a character for each value, from the lowest to the highest; "!" for one that is not finite.
func Sparkline(values []float64, ascii bool) string {
	levels := []rune("▁▂▃▄▅▆▇█")
	if ascii {
		levels = []rune("_.-~^")
	}
	isFinite := func(v float64) bool { return math.Abs(v) <= math.MaxFloat64 }
	low, high := math.Inf(1), math.Inf(-1)
	for _, v := range values {
		if isFinite(v) {
			low, high = min(low, v/2), max(high, v/2) // halves, so that their difference is finite
		}
	}
	line := make([]rune, len(values))
	for i, v := range values {
		switch {
		case !isFinite(v):
			line[i] = '!'
		case high == low:
			line[i] = levels[len(levels)/2]
		default:
			line[i] = levels[int(math.Round((v/2-low)/(high-low)*float64(len(levels)-1)))]
		}
	}
	return string(line)
}

// Curve is the latest value of a metric and its sparkline, as in "loss 0.25 █▃▁ step 30"; empty if it has no value.
func Curve(s *volleyv1.MetricSeries, ascii bool) string {
	last := min(len(s.GetValues()), len(s.GetSteps())) - 1
	if last < 0 {
		return ""
	}
	return fmt.Sprintf("%s %s %s step %d", Clean(s.Name), Number(s.Values[last]), Sparkline(s.Values, ascii), s.Steps[last])
}
