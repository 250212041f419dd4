// SPDX-License-Identifier: Apache-2.0

package metricfiles

import (
	"cmp"
	"math"
	"path"
	"slices"
	"strings"
	"unicode"

	"github.com/volley-batch/volley/internal/data/metrichistory"
)

const (
	// maxCurves bounds the metrics of one file beside the job's.
	maxCurves    = 200
	maxNameBytes = metrichistory.MaxName
)

// curveKey names a metric within a file. split is one of splitNames, or empty.
type curveKey struct{ split, name string }

// curve is the history of one metric in one file.
type curve struct {
	curveKey
	history metrichistory.History
	// isNumbered says that its values are numbered from 1, because its steps are missing or not whole. Then positions
	// has the steps in the file, so that a repeated one replaces what followed it, and count the last number.
	isNumbered bool
	positions  []float64
	count      uint64
	last       rowLabels
	isMain     bool
	// firstStep and lastStep are as in the file; NaN: none was read. hasRestarted says that they have gone back to the first.
	firstStep, lastStep float64
	hasRestarted        bool
}

// curves collects the values of one file.
type curves struct {
	// main is the name of the job's metric, and of the only series in the history of each curve.
	main string
	// folder and stem, the file's name without its extension, may qualify a metric. split is the one that these name.
	folder, stem, split string

	list  []*curve
	byKey map[curveKey]*curve
	// keptSteps are those that a score may choose in other files.
	keptSteps []uint64

	hasMain, hasSteps, isDamaged bool
	// mayBeDocument is for a .json file. isFallback says that it may be a summary, so that other logs are preferred.
	mayBeDocument, isFallback bool
	// hasNonNumber says that a value of the job's metric has digits, but could not be read.
	hasNonNumber bool
	// isMuted drops the values, which are those of an earlier run.
	isMuted bool
	// stepsAreEpochs is for a log whose steps begin anew in each epoch, and stepsAreFractions for one that counts in parts
	// of epochs. When either is found, needsRereading is set.
	stepsAreEpochs, stepsAreFractions, needsRereading bool
}

func newCurves(main, file string) *curves {
	c := &curves{
		main: main, byKey: map[curveKey]*curve{}, mayBeDocument: strings.EqualFold(path.Ext(file), ".json"),
		folder: path.Base(path.Dir(file)), stem: strings.TrimSuffix(path.Base(file), path.Ext(file)),
	}
	if formatOf(file) == eventsFormat {
		c.stem = "" // it has the name of a host
	}
	for word := range strings.FieldsFuncSeq(strings.ToLower(c.folder+"/"+c.stem), func(r rune) bool { return !unicode.IsLetter(r) }) {
		if slices.Contains(splitNames, word) {
			c.split = word
		}
	}
	return c
}

// namesMain reports whether the job's metric is the one with that key.
func (c *curves) namesMain(key curveKey) bool {
	names := []string{key.name, key.split + "/" + key.name, c.folder + "/" + key.name, c.stem + "/" + key.name}
	// Keras and the Trainer give TensorBoard other names than they print.
	if name, ok := strings.CutPrefix(key.name, "epoch_"); ok && c.folder == "validation" {
		names = append(names, "val_"+name)
	} else if ok && c.folder == "train" {
		names = append(names, name)
	} else if name, ok := strings.CutPrefix(key.name, "eval/"); ok {
		names = append(names, "eval_"+name)
	}
	return slices.Contains(names, c.main)
}

func (c *curves) addRow(row []cell) {
	labels := labelsOf(row)
	if c.stepsAreEpochs {
		labels.step = labels.epoch
	}
	for _, cell := range row {
		key := curveKey{labels.split, cell.name}
		if labels.metric != "" && strings.EqualFold(cell.name, "value") {
			key.name = labels.metric
		}
		if !cell.isNumber {
			c.hasNonNumber = c.hasNonNumber || !c.isMuted && key.name == c.main && !math.IsNaN(labels.step) && strings.ContainsAny(cell.text, "0123456789")
			continue
		}
		added := c.addValue(key, labels.step, cell.number)
		if added == nil {
			continue
		}
		if added.isMain && labels.epoch > added.last.epoch && labels.step <= added.last.step {
			c.stepsAreEpochs, c.needsRereading = true, true
		}
		added.last = labels
	}
}

// addValue returns the curve that has got the value, or nil. step is NaN if the file gives none.
func (c *curves) addValue(key curveKey, step, value float64) *curve {
	to := c.curveOf(key)
	if to == nil {
		return nil
	}
	if math.IsInf(value, 0) {
		value = math.NaN()
	}
	hasStep := !math.IsNaN(step)
	if hasStep && step != math.Trunc(step) && !c.stepsAreFractions {
		c.stepsAreFractions, c.needsRereading = true, true
	}
	c.hasSteps = c.hasSteps || hasStep
	if math.IsNaN(to.lastStep) {
		to.firstStep = step
	}
	to.hasRestarted, to.lastStep = to.hasRestarted || step < to.lastStep && step <= to.firstStep, step
	switch {
	case !hasStep:
		to.isNumbered = to.isNumbered || to.history.MainSeries() == nil
		to.count++
	case c.stepsAreFractions:
		at, _ := slices.BinarySearch(to.positions, step)
		to.positions, to.count, to.isNumbered = append(to.positions[:at], step), uint64(at)+1, true
	default:
		to.count, to.isNumbered = uint64(min(max(step, 0), metrichistory.MaxStep)), false
	}
	_ = to.history.Add(c.main, to.count, value) // its only error is that a step went back, as after a resume
	return to
}

// curveOf returns nil for what is not kept.
func (c *curves) curveOf(key curveKey) *curve {
	key.split = cmp.Or(key.split, c.split)
	if c.isMuted || key.name == "" || key.name != c.main && (stepRank(key.name) > 0 || len(key.name) > maxNameBytes) {
		return nil
	}
	if known := c.byKey[key]; known != nil {
		return known
	}
	isMain := c.namesMain(key)
	if len(c.list) >= maxCurves && !isMain {
		return nil
	}
	added := &curve{
		curveKey: curveKey{key.split, strings.ToValidUTF8(key.name, "?")}, isMain: isMain,
		history: metrichistory.History{Main: c.main, KeptSteps: c.rankedSteps}, last: rowLabels{epoch: math.NaN()}, lastStep: math.NaN(),
	}
	c.list, c.byKey[key], c.hasMain = append(c.list, added), added, c.hasMain || isMain
	return added
}

// rankedSteps returns the steps that a score may choose, at which thinning spares the values of all curves.
func (c *curves) rankedSteps() []uint64 {
	steps := slices.Clone(c.keptSteps)
	for i, known := range c.list {
		if known.isMain || i < metrichistory.MaxMetrics {
			steps = metrichistory.AppendRankedSteps(steps, known.history.MainSeries(), known.isMain)
		}
	}
	return steps
}

// mayHaveDropped reports whether thinning may have dropped a value at a step.
func (c *curves) mayHaveDropped(step uint64) bool {
	return slices.ContainsFunc(c.list, func(known *curve) bool {
		_, hasStep := slices.BinarySearch(known.history.MainSeries().GetSteps(), step)
		return known.history.IsThinned() && !hasStep && step < known.count
	})
}

// rewind prepares for reading the file from its start. Unless steps have got another meaning, values stay until
// they are replaced.
func (c *curves) rewind() {
	if c.needsRereading {
		c.list = nil
		clear(c.byKey)
	}
	for _, known := range c.list {
		known.count, known.last.epoch, known.lastStep = 0, math.NaN(), math.NaN()
	}
	c.isDamaged, c.hasNonNumber, c.needsRereading = false, false, false
}
