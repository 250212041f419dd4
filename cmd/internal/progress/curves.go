// SPDX-License-Identifier: Apache-2.0

package progress

import (
	"context"
	"fmt"
	"time"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// CurveValues is the width of a small curve.
	CurveValues = 16
	// maxCurves is how many running tasks a view shows.
	maxCurves = 8
)

// RunningCurves returns the histories of a job's first running tasks. A view does without them after an error.
func RunningCurves(ctx context.Context, c *client.Client, job *volleyv1.Job) (list []*volleyv1.ListHistoriesResponse) {
	if job.GetCounts().GetRunning() == 0 || job.GetHidden() {
		return nil
	}
	for h, err := range c.Histories(ctx, &volleyv1.ListHistoriesRequest{JobId: job.GetId(), RunningOnly: true, MaxValues: CurveValues, Limit: maxCurves}) {
		if err == nil && len(h.GetSeries()) > 0 {
			list = append(list, h)
		}
	}
	return list
}

// CurveText is the line for one of RunningCurves: its first metric, and its parameters.
func CurveText(job *volleyv1.Job, h *volleyv1.ListHistoriesResponse, ascii bool) string {
	text := fmt.Sprintf("%s  %s", client.ChildRef(job, h.GetTask().GetIndex()), render.Curve(h.GetSeries()[0], ascii))
	if params := render.Params(h.GetTask().GetParams()); params != "" {
		text += "  " + params
	}
	return text
}

// curveCache spaces the calls of RunningCurves.
type curveCache struct {
	curves    []*volleyv1.ListHistoriesResponse
	nextFetch time.Time
}

func (cc *curveCache) get(ctx context.Context, c *client.Client, job *volleyv1.Job, now time.Time) []*volleyv1.ListHistoriesResponse {
	if now.After(cc.nextFetch) || job.GetCounts().GetRunning() == 0 {
		ctx, cancel := context.WithTimeout(ctx, detailsInterval)
		defer cancel()
		cc.curves = RunningCurves(ctx, c, job)
		cc.nextFetch = now.Add(max(detailsInterval, 50*time.Since(now)))
	}
	return cc.curves
}
