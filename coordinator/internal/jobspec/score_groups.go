// SPDX-License-Identifier: Apache-2.0

package jobspec

import (
	"crypto/sha256"
	"slices"
	"strconv"

	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/internal/job/score"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// FindScoreGroups returns what next_in_score_group must be in a spec that Check has accepted.
func FindScoreGroups(spec *volleyv1.JobSpec) (score.Groups, error) {
	sweep := spec.GetSpace().GetSweep()
	if len(spec.GetMetric().GetOver()) == 0 {
		return nil, nil
	}
	space, err := sharding.NewSpace(sweep)
	if err != nil {
		return nil, request.Invalid("%v", err)
	}
	if space.Len() > score.MaxGroupedTasks {
		return nil, request.Invalid("metric.over is for sweeps of up to %d points, and this one has %d: average with `volley results --by`", score.MaxGroupedTasks, space.Len())
	}
	type group struct{ last, size uint32 }
	next, groups := make(score.Groups, space.Len()), map[[sha256.Size]byte]group{}
	averaged := averagedAliases(sweep, spec.GetMetric().GetOver())
	var others []byte
	for i, point := range space.Points(0) {
		others = others[:0]
		if sharding.IsAdaptive(spec) { // its points are only examples, so a group is the repetitions of one draw
			others = strconv.AppendUint(others, i/(space.Len()/sweep.GetPoints()), 10)
		}
		for name, value := range point.All() {
			if !averaged[name] {
				others = append(value.AppendJSON(append(append(others, name...), '=')), ',')
			}
		}
		key := sha256.Sum256(others)
		g := groups[key]
		switch g.size {
		case 0:
			next[i] = uint32(i)
		case score.MaxGroupSize:
			return nil, request.Invalid("metric.over takes the mean of up to %d tasks, and this sweep has more: average with `volley results --by`", score.MaxGroupSize)
		default:
			next[i], next[g.last] = next[g.last], uint32(i)
		}
		groups[key] = group{uint32(i), g.size + 1}
	}
	return next, nil
}

// averagedAliases returns the names that points have for the parameters which a job file calls so.
func averagedAliases(sweep *volleyv1.Sweep, written []string) map[string]bool {
	averaged, table := map[string]bool{}, sweep.GetTable()
	for _, p := range sweep.GetParams() {
		averaged[p.GetName()] = slices.Contains(written, sharding.WrittenName(p))
	}
	headers := slices.Clone(table.GetColumns())
	copy(headers, table.GetHeaders())
	for i, alias := range table.GetColumns() {
		averaged[alias] = slices.Contains(written, headers[i])
	}
	return averaged
}
