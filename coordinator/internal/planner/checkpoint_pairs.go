// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/coordinator/internal/points"
	"github.com/volley-batch/volley/coordinator/internal/request"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// maxPairedPoints bounds the sweeps whose points checkpoint.from compares.
	maxPairedPoints = 200_000
	// unpaired stands for the partner of a point that has none.
	unpaired = -1
)

// sweptValues has, for each parameter, its value at each point as JSON; empty: the point lacks it.
type sweptValues map[string][]string

func sweptValuesOf(p *points.Points) sweptValues {
	values := sweptValues{}
	for i := range p.Size() {
		var point map[string]json.RawMessage
		_ = json.Unmarshal([]byte(p.Params(i)), &point) // a point that was never drawn has no values
		for name, value := range point {
			if values[name] == nil {
				values[name] = make([]string, p.Size())
			}
			values[name][i] = canonicalNumber(string(value))
		}
	}
	return values
}

// canonicalNumber gives 1e-3 and 0.001 one spelling. It leaves whole numbers, which may be too large for a float.
func canonicalNumber(text string) string {
	if f, err := strconv.ParseFloat(text, 64); err == nil && strings.ContainsAny(text, ".eE") {
		return strconv.FormatFloat(f, 'f', -1, 64)
	}
	return text
}

func (v sweptValues) varies(name string) bool {
	return slices.ContainsFunc(v[name], func(value string) bool { return value != v[name][0] })
}

// describePoint returns some values of a point, as a key and for messages.
func (v sweptValues) describePoint(i int, names []string) string {
	parts := make([]string, len(names))
	for n, name := range names {
		parts[n] = name + "=" + v[name][i]
	}
	return strings.Join(parts, " ")
}

// pairingNames returns the parameters that both sweeps have. One with a single value in each, such as the number
// of epochs, is a setting, and counts only if there is no other.
func pairingNames(now, earlier sweptValues) []string {
	var swept, fixed []string
	for _, name := range slices.Sorted(maps.Keys(now)) {
		switch {
		case earlier[name] == nil:
		case now.varies(name) || earlier.varies(name):
			swept = append(swept, name)
		default:
			fixed = append(fixed, name)
		}
	}
	if len(swept) == 0 {
		return fixed
	}
	return swept
}

// askedNames returns the parameters of checkpoint.match as points spell them, or an error for one that a sweep lacks.
func askedNames(spec *volleyv1.JobSpec, now, earlier sweptValues, job uint64) ([]string, error) {
	names := slices.Clone(spec.GetCheckpoint().GetMatchParams())
	for i, name := range names {
		for _, p := range spec.GetSpace().GetSweep().GetParams() {
			if p.GetWrittenName() == name && now[name] == nil {
				names[i] = p.GetName()
			}
		}
		if now[names[i]] == nil || earlier[names[i]] == nil {
			return nil, request.Invalid("checkpoint.match: %q is not a parameter of both this job and job %d", request.Clip(name), job)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// pairPoints returns for each point of a sweep the index of the same point in an earlier job, or unpaired.
func pairPoints(p, from *points.Points, job uint64) ([]int, error) {
	otherwise := fmt.Sprintf("name one task, as in %d:0, or set checkpoint.match to the parameters that must be equal, or to `index`", job)
	if max(p.Size(), from.Size()) > maxPairedPoints {
		return nil, request.Invalid("checkpoint.from compares at most %d points: name one task, as in %d:0, or set checkpoint.match to `index`", maxPairedPoints, job)
	}
	now, earlier := sweptValuesOf(p), sweptValuesOf(from)
	names, err := askedNames(p.Spec, now, earlier, job)
	if err != nil {
		return nil, err
	}
	if len(names) == 0 {
		names = pairingNames(now, earlier)
	}
	all := slices.Sorted(maps.Keys(earlier))
	candidates, isAmbiguous := map[string][]int{}, map[string]bool{}
	for i := range int(from.Size()) {
		key := earlier.describePoint(i, names)
		if same := candidates[key]; len(same) > 0 && earlier.describePoint(same[0], all) != earlier.describePoint(i, all) {
			isAmbiguous[key] = true
		}
		candidates[key] = append(candidates[key], i)
	}
	partners := slices.Repeat([]int{unpaired}, int(p.Size()))
	for i := range partners {
		key := now.describePoint(i, names)
		same := candidates[key]
		if isAmbiguous[key] {
			return nil, request.Invalid("checkpoint.from: task %d could continue from %d points of job %d, such as %s: %s", i, len(same), job, request.Clip(earlier.describePoint(same[0], all)), otherwise)
		}
		if len(same) > 0 {
			partners[i], candidates[key] = same[0], same[min(1, len(same)-1):] // equal points pair in their order
		}
	}
	if slices.Max(partners) == unpaired {
		return nil, request.Invalid("checkpoint.from: job %d has none of these points, such as %s: %s", job, request.Clip(now.describePoint(0, names)), otherwise)
	}
	return partners, nil
}
