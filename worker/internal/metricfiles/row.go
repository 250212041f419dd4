// SPDX-License-Identifier: Apache-2.0

package metricfiles

import (
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// cell is one value in a row of a text log.
type cell struct {
	name, text string
	number     float64
	isNumber   bool
}

func newCell(name, text string) cell {
	c := cell{name: name, text: text}
	c.number, c.isNumber = parseNumber(text)
	return c
}

// wrappedNumber matches how Python prints a tensor, a NumPy scalar or a list with one number.
var wrappedNumber = lazyregexp.New(`^(?:(?:tensor|tf\.Tensor|[aA]rray|np\.\w+)\(\[*|\[+)([^\[\](), ]+)\]*(?:\)?$|, *\w+=)`)

// parseNumber also takes a wrappedNumber, and 50% as 50. Too large a number is infinite.
func parseNumber(text string) (float64, bool) {
	if strings.ContainsAny(text, "([") {
		match := wrappedNumber.FindStringSubmatch(text)
		if match != nil {
			text = match[1]
		}
	}
	text = strings.TrimRight(text, " %")
	if text == "-nan" {
		return math.NaN(), true
	}
	v, err := strconv.ParseFloat(text, 64)
	return v, err == nil || errors.Is(err, strconv.ErrRange)
}

// stepNames are the columns that may give the step of a row. The last that a row has is taken.
var stepNames = []string{"epoch", "epochs", "round", "episode", "time/total_timesteps", "iter", "iteration", "_step", "steps", "step", "global_step"}

// stepRank is 0 for any other column.
func stepRank(name string) int { return slices.Index(stepNames, strings.ToLower(name)) + 1 }

// splitNames are the parts of a data set by which programs tell metrics of one name apart. The last is preferred.
var splitNames = []string{"train", "training", "test", "dev", "eval", "val", "valid", "validation"}

// rowLabels are the cells that say what the numbers of a row are about.
type rowLabels struct {
	step, epoch float64 // NaN: there is none
	split       string
	// metric is the name of the cell "value", in a log with one row for each value.
	metric string
}

func labelsOf(row []cell) rowLabels {
	labels, bestRank := rowLabels{step: math.NaN(), epoch: math.NaN()}, 0
	for _, c := range row {
		switch name, rank := strings.ToLower(c.name), stepRank(c.name); {
		case c.isNumber:
			if rank > bestRank {
				labels.step, bestRank = c.number, rank
			}
			if name == "epoch" {
				labels.epoch = c.number
			}
		case slices.Contains(splitNames, strings.ToLower(c.text)):
			labels.split = strings.ToLower(c.text)
		case name == "metric", name == "name", name == "tag", name == "key":
			labels.metric = c.text
		}
	}
	return labels
}
