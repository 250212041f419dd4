// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/job/tpe"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/sharding"
)

// adoptDrawnPoints begins an adaptive sweep with its start points and those that earlier searches with its program and
// seed have drawn, as far as they lie in its space. These points are then compared like those of any sweep.
func adoptDrawnPoints(ctx context.Context, out *plan, now *comparison, before []*earlierWork) error {
	if !sharding.IsAdaptive(now.Spec) {
		return nil
	}
	sweep := now.Spec.GetSpace().GetSweep()
	search, err := tpe.NewSearch(sweep, nil)
	if err != nil {
		return err
	}
	for search.HasStartPointLeft() {
		out.drawnPoints = append(out.drawnPoints, search.DrawTrial(nil)...)
	}
	tried := map[string]bool{}
	for _, e := range before {
		if e.program != now.program || e.spec.GetSpace().GetSweep().GetSeed() != sweep.GetSeed() {
			continue
		}
		for _, point := range e.drawnPoints {
			if !tried[point] && uint64(search.Tasks()) < now.Size() && ctx.Err() == nil {
				tried[point] = true
				out.drawnPoints = append(out.drawnPoints, search.AdoptTrial(point)...)
			}
		}
	}
	now.SetAdded(out.drawnPoints)
	last := before[0].spec
	isOtherSearch := !proto.Equal(last.GetSpace(), now.Spec.GetSpace()) || !proto.Equal(last.GetMetric(), now.Spec.GetMetric())
	if isOtherSearch && now.Known() == now.Size() {
		out.response.Warnings = append(out.response.Warnings, finding.NoPointsLeft.New("", fmt.Sprintf(
			"earlier jobs have drawn all %d points, so tpe draws none for the changed sweep", sweep.GetPoints())))
	}
	return ctx.Err()
}
