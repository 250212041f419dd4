// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// dropOverwritten cancels the reuse of results whose files another program may
// have overwritten since, in a workdir that the jobs share. A point runs again
// if the same command has finished it with other inputs, as when a program was
// changed and then changed back. A different command may write different files,
// and a failed one none, so for those the plan only warns.
func (pl *planner) dropOverwritten(ctx context.Context, p *plan, now *comparison, before []*earlier) error {
	if now.spec.GetWorkdir() == "" || len(p.reuse) == 0 {
		return nil
	}
	oldest := oldestJob(p.reuse)
	var newest uint64                      // the last job of another program in the directory
	finishedBy := map[sharding.ID]uint64{} // the last job of the same command that finished a point
	left := uint64(maxReuse)               // points that may still be compared
	for _, e := range before {
		if e.program == now.program || e.spec.GetWorkdir() != now.spec.GetWorkdir() || e.runs[0].job < oldest {
			continue
		}
		newest = max(newest, e.runs[0].job)
		if !sameCommand(now.spec, e.spec) || now.spec.GetMultiNode() != nil || now.size() > maxReuse || e.size > left {
			continue
		}
		left -= e.size
		points, err := pl.pointsOf(e)
		if err != nil {
			continue // written by another version; cannot be compared
		}
		points.close()
		if err := now.each(ctx, points, func(i uint64, id sharding.ID) {
			if job := e.jobOf(i); job > finishedBy[id] {
				finishedBy[id] = job
			}
		}); err != nil {
			return err
		}
	}
	if len(finishedBy) > 0 {
		if err := p.dropFinishedLater(now, finishedBy); err != nil {
			return err
		}
	}
	if len(p.reuse) > 0 && oldestJob(p.reuse) < newest {
		p.answer.Reasons = append(p.answer.Reasons,
			fmt.Sprintf("job %d has run another program in the workdir since, and may have replaced files of what was done before: --fresh runs all again", newest))
	}
	return nil
}

// dropFinishedLater counts a point as changed if a job finished it after the
// job whose result would be reused.
func (p *plan) dropFinishedLater(now *comparison, finishedBy map[sharding.ID]uint64) error {
	all, reused := p.reuse, p.answer.GetReused()
	p.reuse, p.answer.Reused = nil, 0
	for _, r := range all {
		for n := range r.GetCount() {
			id, err := now.identity(r.GetFirst() + n)
			if err != nil {
				return err
			}
			if finishedBy[id] < r.GetFromJob() {
				p.reuseOne(r.GetFirst()+n, r.GetFromJob(), r.GetFromFirst()+n)
			}
		}
	}
	if dropped := reused - p.answer.GetReused(); dropped > 0 {
		p.answer.Changed += dropped
		p.answer.Reasons = append(p.answer.Reasons, fmt.Sprintf("the workdir has another version's files for %d of them", dropped))
	}
	return nil
}

// oldestJob returns the oldest job whose results are reused. reuse must not be
// empty.
func oldestJob(reuse []*journalv1.Reuse) uint64 {
	oldest := reuse[0].GetFromJob()
	for _, r := range reuse {
		oldest = min(oldest, r.GetFromJob())
	}
	return oldest
}

// sameCommand reports whether two jobs start their tasks with the same words and variables.
func sameCommand(a, b *volleyv1.JobSpec) bool {
	return a.GetRun() == b.GetRun() && slices.Equal(a.GetCommand(), b.GetCommand()) &&
		slices.EqualFunc(a.GetEnv(), b.GetEnv(), func(x, y *volleyv1.EnvVar) bool { return proto.Equal(x, y) })
}
