// SPDX-License-Identifier: Apache-2.0

package metrichistory

import (
	"errors"
	"fmt"
	"math"
	"math/bits"
	"slices"

	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// MaxValues bounds the values of one metric.
	MaxValues = 1000
	// MaxMetrics bounds the metrics that Add accepts beside History.Main, and MaxName their names, in bytes.
	MaxMetrics = 32
	MaxName    = 128
	// MaxStep is the largest step. Its 50 doublings, with 16 values each, fit into thinnedValues.
	MaxStep = 1e15
	// NoStep stands for the step after a metric's last.
	NoStep = math.MaxUint64
	// KeptLast is how many of the last values thinning leaves alone, so that their mean is exact.
	KeptLast = 100

	// keptExtremes is how many of the latest new lows, and of the latest new highs, thinning keeps. The last is the
	// best value; another takes its place when a task goes back to a checkpoint.
	keptExtremes = 32
	// thinnedValues leaves room, so that a series is not thinned with every value.
	thinnedValues = 800
	// earlyBits: thinning keeps at least 2^earlyBits values in each doubling of the step. Curves change fastest
	// at their start, and stop rules compare there.
	earlyBits = 4
)

// Receiver is one of those who are sent the changes of a History.
type Receiver int

// The receivers.
const (
	Leader Receiver = iota
	Journal
	receivers
)

// History has the metrics of one task. The zero History is empty.
type History struct {
	// Main is the name of the job's metric, which comes first and always has room.
	Main string
	// KeptSteps returns further steps that thinning spares, for a task whose other metrics are not in this History. It may be nil.
	KeptSteps func() []uint64
	series    []*series
	isThinned bool
}

type series struct {
	*volleyv1.MetricSeries
	// changedFrom is the first step that each receiver lacks; NoStep: none.
	changedFrom [receivers]uint64
}

// ToStep returns the step that a task means by a number.
func ToStep(v float64) (uint64, error) {
	if v < 0 || v > MaxStep || v != math.Trunc(v) {
		return 0, errors.New("the step must be a whole number from 0 to 1e15")
	}
	return uint64(v), nil
}

// Add adds a value that a task has reported. The error tells its user what is lost.
func (h *History) Add(name string, step uint64, value float64) (err error) {
	s := h.find(name)
	switch {
	case s == nil && !h.isMain(name) && (len(h.series) >= MaxMetrics || len(name) > MaxName):
		if step == NoStep {
			return nil // probably results that are reported once
		}
		return fmt.Errorf("only the first %d metrics, with names of up to %d bytes, have a history", MaxMetrics, MaxName)
	case s == nil:
		s = h.addSeries(name, step == NoStep)
	case step < LastStep(s.MetricSeries):
		err = fmt.Errorf("the step of %q went back, and its later values have left the history: count steps from the start of the training", name)
	}
	if step == NoStep {
		step = LastStep(s.MetricSeries) + 1
	}
	h.addValue(s, step, value)
	return err
}

func (h *History) isMain(name string) bool { return name == h.Main || "metrics."+name == h.Main }

func (h *History) find(name string) *series {
	for _, s := range h.series {
		if s.Name == name {
			return s
		}
	}
	return nil
}

func (h *History) addSeries(name string, counted bool) *series {
	s := &series{MetricSeries: &volleyv1.MetricSeries{Name: name, Counted: counted}}
	h.series = append(h.series, s)
	return s
}

// Merge adds what Encode has returned for the same attempt.
func (h *History) Merge(encoded []byte) error {
	var m volleyv1.MetricHistory
	if err := proto.Unmarshal(encoded, &m); err != nil {
		return fmt.Errorf("damaged history: %w", err)
	}
	for _, s := range m.GetSeries() {
		if len(s.Steps) != len(s.Values) {
			return fmt.Errorf("damaged history: %d steps with %d values", len(s.Steps), len(s.Values))
		}
		h.mergeSeries(s, 0)
	}
	return nil
}

// Continue adds the series of the task's next attempt. Values without steps are numbered on.
func (h *History) Continue(next []*volleyv1.MetricSeries) {
	for _, s := range next {
		offset := uint64(0)
		if before := h.find(s.Name); before != nil && s.Counted {
			offset = LastStep(before.MetricSeries)
		}
		h.mergeSeries(s, offset)
	}
}

func (h *History) mergeSeries(from *volleyv1.MetricSeries, offset uint64) {
	const most = 2 * (MaxMetrics + 1) // from the socket and from the log
	s := h.find(from.Name)
	if s == nil {
		if len(from.Steps) == 0 || len(h.series) >= most {
			return
		}
		s = h.addSeries(from.Name, from.Counted)
		if isInOrder(from.Steps) { // the usual case, which a listing meets for each task
			s.Steps = slices.Clone(from.Steps)
			s.Values = slices.Clone(from.Values)
			return
		}
	}
	for i, step := range from.Steps {
		h.addValue(s, step+offset, from.Values[i])
	}
}

// isInOrder reports whether adding values at these steps to an empty series would keep them all.
func isInOrder(steps []uint64) bool {
	for i := 1; i < len(steps); i++ {
		if steps[i] <= steps[i-1] {
			return false
		}
	}
	return len(steps) <= MaxValues && steps[len(steps)-1] <= MaxStep
}

// MainSeries returns the job's metric; nil: it has no value. It is valid until the History changes.
func (h *History) MainSeries() *volleyv1.MetricSeries {
	for _, s := range h.series {
		if h.isMain(s.Name) {
			return s.MetricSeries
		}
	}
	return nil
}

// Series returns all metrics, the job's first. None is empty. They are valid until the History changes.
func (h *History) Series() (list []*volleyv1.MetricSeries) {
	for _, s := range h.series {
		at := len(list)
		if h.isMain(s.Name) {
			at = 0
		}
		list = slices.Insert(list, at, s.MetricSeries)
	}
	return list
}

// TakeChanges returns a copy of what has changed since the last call for that receiver or, with whole, of all.
func (h *History) TakeChanges(to Receiver, whole bool) (list []*volleyv1.MetricSeries) {
	for _, s := range h.series {
		at := 0
		if !whole {
			at, _ = slices.BinarySearch(s.Steps, s.changedFrom[to])
		}
		s.changedFrom[to] = NoStep
		if at < len(s.Steps) {
			list = append(list, &volleyv1.MetricSeries{Name: s.Name, Counted: s.Counted, Steps: slices.Clone(s.Steps[at:]), Values: slices.Clone(s.Values[at:])})
		}
	}
	return list
}

func (h *History) addValue(s *series, step uint64, value float64) {
	s.add(step, value)
	if len(s.Steps) <= MaxValues {
		return
	}
	var spared []uint64
	if h.KeptSteps != nil {
		spared = h.KeptSteps()
	}
	for _, other := range h.series {
		if other != s {
			spared = AppendRankedSteps(spared, other.MetricSeries, h.isMain(other.Name))
		}
	}
	slices.Sort(spared)
	s.thin(spared)
	h.isThinned = true
}

// IsThinned reports whether values were dropped for lack of room.
func (h *History) IsThinned() bool { return h.isThinned }

// AppendRankedSteps appends the steps that `score: best` may choose in a series. For the job's metric, those include
// the ones that it would choose after a return to a checkpoint.
func AppendRankedSteps(steps []uint64, s *volleyv1.MetricSeries, isMain bool) []uint64 {
	count := 1
	if isMain {
		count = keptExtremes
	}
	for _, i := range latestExtremes(s.GetValues(), count) {
		steps = append(steps, s.Steps[i])
	}
	return steps
}

func (s *series) add(step uint64, value float64) {
	step = min(step, MaxStep)
	at := len(s.Steps)
	if step <= LastStep(s.MetricSeries) {
		at, _ = slices.BinarySearch(s.Steps, step)
	}
	s.Steps = append(s.Steps[:at], step)
	s.Values = append(s.Values[:at], value)
	for to := range s.changedFrom {
		s.changedFrom[to] = min(s.changedFrom[to], step)
	}
}

// thin keeps the values that scores need, those at the spared steps, which are ascending, and the first in each range of
// 2^width steps, for the least width that leaves room.
func (s *series) thin(spared []uint64) {
	dropWidths := s.findDropWidths(spared)
	width, leavesRoom := chooseWidth(dropWidths)
	if !leavesRoom {
		dropWidths = s.findDropWidths(nil)
	}
	kept := 0
	for i, dropWidth := range dropWidths {
		if dropWidth > width {
			s.Steps[kept] = s.Steps[i]
			s.Values[kept] = s.Values[i]
			kept++
		}
	}
	s.Steps = s.Steps[:kept]
	s.Values = s.Values[:kept]
}

// maxWidth is that of a range with all steps, and neverDropped is above it.
const (
	maxWidth     = 50
	neverDropped = maxWidth + 1
)

// findDropWidths returns for each value the least width at which thin drops it.
func (s *series) findDropWidths(spared []uint64) []uint8 {
	widths := make([]uint8, len(s.Steps))
	before := s.Steps[0]
	for i, step := range s.Steps {
		shared := bits.Len64(step ^ before) // the width of the least range that has both
		if shared >= bits.Len64(step)-earlyBits {
			shared = neverDropped
		}
		widths[i] = uint8(shared)
		before = step
	}
	widths[0] = neverDropped
	for i := len(widths) - KeptLast; i < len(widths); i++ {
		widths[i] = neverDropped
	}
	for _, i := range latestExtremes(s.Values, keptExtremes) {
		widths[i] = neverDropped
	}
	for _, step := range spared {
		if i, found := slices.BinarySearch(s.Steps, step); found {
			widths[i] = neverDropped
		}
	}
	return widths
}

func chooseWidth(dropWidths []uint8) (width uint8, leavesRoom bool) {
	var dropped [neverDropped + 1]int
	for _, w := range dropWidths {
		dropped[w]++
	}
	left := len(dropWidths)
	for width = 1; width < maxWidth; width++ {
		left -= dropped[width]
		if left <= thinnedValues {
			return width, true
		}
	}
	return maxWidth, false
}

// latestExtremes returns the positions of so many of the latest new lows, and of as many new highs. It takes both,
// because a job that reuses the result may have another metric or goal.
func latestExtremes(values []float64, count int) []int {
	lows := make([]int, 0, 4*keptExtremes)
	highs := make([]int, 0, 4*keptExtremes)
	lowest := math.Inf(1)
	highest := math.Inf(-1)
	for i, v := range values {
		if v < lowest && !math.IsInf(v, 0) {
			lows = append(lows, i)
			lowest = v
		}
		if v > highest && !math.IsInf(v, 0) {
			highs = append(highs, i)
			highest = v
		}
	}
	return slices.Concat(lows[max(len(lows)-count, 0):], highs[max(len(highs)-count, 0):])
}

// Encode returns series as a volleyv1.MetricHistory; nil if there are none.
func Encode(list []*volleyv1.MetricSeries) []byte {
	if len(list) == 0 {
		return nil
	}
	b, _ := proto.Marshal(&volleyv1.MetricHistory{Series: list}) // fails only for names that are not UTF-8, which are repaired before
	return b
}

// LastStep is 0 for a series without values.
func LastStep(s *volleyv1.MetricSeries) uint64 {
	if n := len(s.GetSteps()); n > 0 {
		return s.Steps[n-1]
	}
	return 0
}

// Sample returns a copy of a series with at most that many values, evenly spread over its steps and with the
// last. 0: all.
func Sample(s *volleyv1.MetricSeries, most int) *volleyv1.MetricSeries {
	if most == 0 || len(s.Steps) <= most {
		return proto.CloneOf(s)
	}
	out := &volleyv1.MetricSeries{Name: s.Name, Counted: s.Counted}
	last := LastStep(s)
	for left := most - 1; left >= 0; left-- {
		at, _ := slices.BinarySearch(s.Steps, last-(last-s.Steps[0])*uint64(left)/uint64(max(most-1, 1)))
		if len(out.Steps) == 0 || s.Steps[at] > LastStep(out) {
			out.Steps, out.Values = append(out.Steps, s.Steps[at]), append(out.Values, s.Values[at])
		}
	}
	return out
}
