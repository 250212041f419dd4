// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// workdirTimeout is how long a worker has to report the working directory of
	// an attempt.
	workdirPatience = 2 * time.Second
	// maxWorkdirs is the number of most recent attempts whose directory is looked
	// up.
	maxWorkdirs = 20
)

// locateAttempts returns where each attempt of a task ran, in order.
func placesOf(st *state.State, j *state.Job, c *volleyv1.Child) []attemptPlace {
	source, ran := j.RanBy(c.GetIndex())
	places := make([]attemptPlace, len(c.GetAttempts()))
	for i, a := range c.GetAttempts() {
		at := &places[i]
		var ok bool
		if at.worker, at.attempt, ok = st.AttemptNode(j, c.GetIndex(), a.GetAttempt()); ok {
			w := st.Worker(at.worker)
			at.job, at.index, at.node, at.name = j.ID, c.GetIndex(), w.NodeID(), w.Name()
		}
		if c.GetReusedFrom() != "" && ran {
			at.job, at.index = source.Job, source.Index // the files of a reused result are with the task that produced it
		}
	}
	return places
}

// findWorkdirs asks the nodes for the working directories of a task's attempts.
// If the job has a workdir, shared, all attempts ran there.
func (jd *jobDescriber) findWorkdirs(ctx context.Context, c *volleyv1.Child, shared string, places []attemptPlace) {
	var wg sync.WaitGroup
	for i, a := range c.GetAttempts() {
		switch {
		case shared != "":
			a.Workdir = shared
		case i >= len(places) || places[i].attempt == 0 || i < len(c.GetAttempts())-maxWorkdirs:
		default:
			wg.Go(func() { jd.findWorkdir(ctx, a, places[i]) })
		}
	}
	wg.Wait()
	if n := len(c.GetAttempts()); n > 0 {
		c.Workdir = c.Attempts[n-1].GetWorkdir()
	}
}

func (jd *jobDescriber) findWorkdir(ctx context.Context, a *volleyv1.Attempt, at attemptPlace) {
	_, err := jd.logs.readLogWithin(ctx, at.worker, &volleyv1.LogRequest{Job: at.job, Index: at.index, Attempt: at.attempt, Workdir: true}, workdirPatience, func(b []byte) error {
		a.Workdir += string(b)
		return nil
	})
	switch {
	case err == nil && a.Workdir == "":
		a.NoWorkdir = "it left no files"
	case status.Code(err) == codes.FailedPrecondition:
		a.NoWorkdir = "node " + at.name + " is not connected"
	case err != nil:
		a.NoWorkdir = "node " + at.name + " does not say"
	}
}
