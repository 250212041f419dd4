// SPDX-License-Identifier: Apache-2.0

package sampler

import (
	"math"
	"math/rand/v2"
	"slices"

	"github.com/volley-batch/volley/internal/job/sampler/gp"
	"github.com/volley-batch/volley/sharding"
)

// maxSpreadTries bounds the search for a startup point that is neither excluded nor drawn already.
const maxSpreadTries = 20

// gpStrategy is `sampler: gp`.
type gpStrategy struct {
	cube *cube
	// positions has that of each trial, as far as they have been needed.
	positions [][]float64
	// model is of the trials in fitted. It serves all points that are drawn before the next result.
	model  *gp.Model
	fitted []gp.Trial
}

func (g *gpStrategy) propose(s *Search, random *rand.Rand, outcomes []outcome) (point sharding.Point, found bool) {
	for _, at := range s.trials[len(g.positions):] {
		g.positions = append(g.positions, g.cube.positionOf(at))
	}
	admit := func(position []float64) bool {
		point, found = s.newPointAt(g.cube.inSpace(position))
		g.cube.markAbsent(position, point)
		return found
	}
	if !s.isStarting() {
		if position := g.suggest(s, random, outcomes, admit); position != nil && admit(position) {
			return point, true
		}
	}
	strata := max(int(s.sweep.GetStartupPoints()), len(s.trials)+1)
	for range maxSpreadTries {
		if admit(g.cube.spreadPosition(random, g.positions, strata)) {
			break
		}
	}
	return point, found
}

// suggest returns nil while the results say nothing.
func (g *gpStrategy) suggest(s *Search, random *rand.Rand, outcomes []outcome, admit func([]float64) bool) []float64 {
	request := gp.Request{Admit: admit}
	var ended []gp.Trial
	for number, loss := range comparableLosses(outcomes) {
		if trial := outcomes[number]; trial.hasLoss || trial.hasFailed {
			ended = append(ended, gp.Trial{Position: g.positions[number], Loss: loss})
		} else {
			request.Pending = append(request.Pending, g.positions[number])
		}
	}
	isSame := func(a, b gp.Trial) bool { return a.Loss == b.Loss && slices.Equal(a.Position, b.Position) }
	if !slices.EqualFunc(ended, g.fitted, isSame) {
		g.model = gp.Fit(g.cube.sides, ended)
		g.fitted = ended
	}
	if g.model == nil {
		return nil
	}
	if len(s.per) > 0 { // each value is a search of its own, and they take turns
		request.Fixed = g.cube.rarestValues(random, g.positions, s.per, admit)
	}
	return g.model.Suggest(random, request)
}

// comparableLosses returns one for each trial, which is infinite if it has no finite one. Losses of different steps or
// values cannot be compared, so then each is replaced by its rank within its value.
func comparableLosses(outcomes []outcome) []float64 {
	losses := slices.Repeat([]float64{math.Inf(1)}, len(outcomes))
	hasDiverged := func(o outcome) bool { return math.IsNaN(o.loss) || math.IsInf(o.loss, 0) }
	ranked, values := rankOutcomes(slices.DeleteFunc(slices.Clone(outcomes), hasDiverged))
	needsRanks := values > 1 || slices.ContainsFunc(ranked, func(r rankedOutcome) bool { return r.reached != lastStep })
	before := map[string]rankedOutcome{} // by value; equal trials get one rank
	for _, trial := range ranked {
		if last, ok := before[trial.value]; ok && compareOutcomes(last.outcome, trial.outcome) == 0 {
			trial.share = last.share
		}
		before[trial.value] = trial
		losses[trial.number] = trial.loss
		if needsRanks {
			losses[trial.number] = trial.share
		}
	}
	return losses
}
