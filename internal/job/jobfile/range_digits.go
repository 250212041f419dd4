// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// maxListedSteps bounds the ranges whose values spellRange lists.
const maxListedSteps = 1 << 16

// spellRange writes the values of a range like its ends, since programs choose a type by the text:
// [0.5, 1.0] gives 1.0, not 1, and [-0.00002, 0.00002] no exponents. Where that changes a value, p
// becomes the list of its values. Samplers draw from that as from the range, and workers of all
// versions read it. ends is the list in the job file.
func spellRange(d *decoder, ends *node, path string, p *volleyv1.Param) {
	r, low, high := p.GetFloatRange(), ends.items[0].text, ends.items[1].text
	steps := r.GetSteps()
	if steps == 0 && r.GetMin() == r.GetMax() {
		steps = 1
	}
	if steps == 0 || r.GetMultipleOf() > 0 || !strings.Contains(low+high, ".") {
		return
	}
	if steps > maxListedSteps {
		if math.Floor(r.GetMax()) >= r.GetMin() {
			d.warn(ends.location(), finding.RangeMisread.NewWithRemedy(path,
				fmt.Sprintf("with more than %d steps, whole numbers are passed without a fraction: 1 for 1.0", maxListedSteps),
				fmt.Sprintf("if that matters, give a format: {%s:.9f}", p.GetName())))
		}
		return
	}
	alone := &volleyv1.FloatRange{Min: r.GetMin(), Max: r.GetMax(), Scale: r.GetScale(), Steps: steps}
	space, err := sharding.NewSpace(&volleyv1.Sweep{
		Sampler: volleyv1.Sampler_SAMPLER_GRID,
		Params:  []*volleyv1.Param{{Name: "x", Axis: &volleyv1.Param_FloatRange{FloatRange: alone}}},
	})
	if err != nil {
		return // checkSweep reports it
	}
	hasExponent := strings.ContainsAny(low+high, "eE")
	choices, changed := &volleyv1.Choices{}, false
	for i, point := range space.Points(0) {
		value, _ := point.Get("x")
		text := value.String()
		if !hasExponent {
			text = strconv.FormatFloat(value.Float(), 'f', -1, 64)
		}
		isWholeEnd := i == 0 && !strings.Contains(low, ".") || i == steps-1 && !strings.Contains(high, ".")
		if !isWholeEnd && !strings.ContainsAny(text, ".e") {
			text += ".0"
		}
		v := value.Proto()
		if text != value.String() {
			v.Text, changed = text, true
		}
		choices.Values = append(choices.Values, v)
	}
	if changed {
		p.Axis = &volleyv1.Param_Choices{Choices: choices}
	}
}
