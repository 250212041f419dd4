// SPDX-License-Identifier: Apache-2.0

package launch

import (
	"context"
	"sync"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/submit"
	"github.com/volley-batch/volley/internal/text"
)

// maxFeedReasonBytes keeps an error within what the reason of a job may have.
const maxFeedReasonBytes = 800

// rangeFeeder lists the rest of a job's source while its first tasks run. The zero value has nothing to do.
type rangeFeeder struct {
	cancel  context.CancelFunc
	running sync.WaitGroup
	// err has made it terminate the job.
	err error
}

// start does nothing unless the submitted job has UnitPlan.is_open.
func (f *rangeFeeder) start(ctx context.Context, adder submit.RangeAdder) {
	c := adder.Client
	j := adder.Job
	if !j.Spec.GetSpace().GetMap().GetData().GetUnits().GetIsOpen() {
		return
	}
	ctx, f.cancel = context.WithCancel(ctx)
	f.running.Go(func() {
		err := adder.AddAll(ctx)
		if err == nil || ctx.Err() != nil {
			return
		}
		id := j.Response.GetJobId()
		if d, jobErr := c.Job(ctx, client.Ref{ID: id}); jobErr == nil && d.GetJob().GetCancelled() {
			return
		}
		f.err = err
		_ = c.Terminate(ctx, id, text.Clip(err.Error(), maxFeedReasonBytes)) // the command reports err
	})
}

// stop returns the error with which the listing has failed, if any.
func (f *rangeFeeder) stop() error {
	if f.cancel != nil {
		f.cancel()
	}
	f.running.Wait()
	return f.err
}
