// SPDX-License-Identifier: Apache-2.0

package metrichistory

import (
	"fmt"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// ChoosePrinted returns a copy of the metric's values in the streams of a task, of which a later one continues an earlier.
// The name without a label wins, and a label counts if it is the only one. Either result may be nil.
func ChoosePrinted(streams []*NameScanner) (values *volleyv1.MetricSeries, doubt *volleyv1.Finding) {
	curves := joinCurves(streams)
	if len(curves) == 0 {
		return nil, nil
	}
	name := streams[0].name
	plain := slices.IndexFunc(curves, func(c *labelledCurve) bool { return c.label == "" })
	chosen := curves[max(plain, 0)]
	last := curves[len(curves)-1]
	lastName := strings.ReplaceAll(last.label+" "+name, " ", "_")
	switch {
	case plain < 0 && len(curves) > 1:
		return nil, newDoubt(name, fmt.Sprintf(`both "%s %s" and "%s %[2]s" are printed, so neither counts: name one, as in %[4]s, or set metric.pattern`,
			curves[len(curves)-2].label, name, last.label, lastName))
	case chosen.endsUnreadable:
		return nil, newDoubt(name, fmt.Sprintf("the last %s is not one plain number, so it does not count: print it like %[1]s=0.3, or set metric.pattern", name))
	case chosen != last:
		doubt = newDoubt(name, fmt.Sprintf(`"%s" counts, and not the later "%s %[1]s": to rank by that, name %[3]s, or set metric.pattern`, name, last.label, lastName))
	}
	return chosen.history.MainSeries(), doubt
}

func joinCurves(streams []*NameScanner) (curves []*labelledCurve) {
	for _, s := range streams {
		for _, part := range s.curves {
			var whole *labelledCurve
			curves, whole = moveCurveToEnd(curves, s.name, part.label)
			whole.history.Continue(part.history.Series())
			whole.endsUnreadable = part.endsUnreadable
		}
	}
	isBest := func(c *labelledCurve) bool { return strings.HasSuffix(c.label, "best") } // it only repeats a value of another
	if others := slices.DeleteFunc(slices.Clone(curves), isBest); len(others) > 0 {
		return others
	}
	return curves
}

func newDoubt(name, problem string) *volleyv1.Finding {
	return finding.PrintedMetricUnclear.New(name, "printed metric: "+problem)
}

// UnreadLogFinding says that a log could not be searched for the name of a metric.
func UnreadLogFinding(name string, err error) *volleyv1.Finding {
	return newDoubt(name, "the log cannot be read: "+err.Error())
}
