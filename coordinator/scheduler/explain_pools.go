// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"fmt"
	"slices"
	"strings"

	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// explainFunc explains the wait of a job that has one pool. what is the subject of the sentence.
type explainFunc func(j *state.Job, what string, r *volleyv1.ExplainJobResponse)

// explainInPools explains the wait of a job for each of its pools: by the pool's settings, or else with explain.
// Tier, remedy and turn are those of the first pool that comes closest to running it.
func explainInPools(s *state.State, j *state.Job, what, waits string, r *volleyv1.ExplainJobResponse, explain explainFunc) {
	queue := s.Queue(j.Spec.GetQueue())
	switch pool := s.Pools().PoolOf(j); {
	case !s.Pools().InUse():
		explain(j, what, r)
		return
	case isOutsideQueue(s, j):
		r.Tier = volleyv1.WaitTier_WAIT_TIER_MISCONFIGURED
		r.Reason = fmt.Sprintf("%s can never start: `placement` names pool %s, and queue %s has only %s", what, pool, queue.GetName(), joinNames(queue.GetPools()))
		r.Remedy = fmt.Sprintf("submit it again with another `placement`, or ask an operator for `volley queue set %s --pools`", queue.GetName())
		return
	case pool != "":
		explainInPool(s, j, pool, what, waits, r, explain)
		return
	case s.ReadyWorkers() == 0:
		explain(j, what, r)
		return
	}
	pronoun := map[string]string{"waits": "it", "wait": "they"}[waits]
	reasons := []string{fmt.Sprintf("%s %s for one of the pools of queue %s", what, waits, queue.GetName())}
	var nearest volleyv1.BlockCause
	for i, pool := range queue.GetPools() {
		var part volleyv1.ExplainJobResponse
		in := j.InPool(pool)
		explainInPool(s, in, pool, "in "+pool+" "+pronoun, waits, &part, explain)
		reasons = append(reasons, part.GetReason())
		if cause := blockCauseInPool(s, in); i == 0 || isNearer(cause, nearest) {
			nearest, r.Tier, r.Remedy, r.Turn = cause, part.GetTier(), part.GetRemedy(), part.GetTurn()
		}
	}
	r.Reason = strings.Join(reasons, "; ")
}

func explainInPool(s *state.State, j *state.Job, name, what, waits string, r *volleyv1.ExplainJobResponse, explain explainFunc) {
	pool := s.Pools().Get(name)
	// A pool that only the job names is explained with the rest of its placement.
	isSet := name != state.BuiltInPool && (pool.Configured() || len(s.Queue(j.Spec.GetQueue()).GetPools()) > 0)
	if isSet {
		j = j.InPool(name)
	}
	_, tooSmall := limitTooSmallFor(s, j)
	switch {
	case pool.Disabled():
		r.Tier = volleyv1.WaitTier_WAIT_TIER_HELD
		r.Reason = fmt.Sprintf("%s %s: pool %s is disabled", what, waits, name)
		r.Remedy = fmt.Sprintf("ask an operator for `volley pool set %s --enable`", name)
	case tooSmall && explainQuota(s, j, what, waits, r):
	case isSet && s.ReadyWorkers() > 0 && !slices.ContainsFunc(s.Workers(), func(w *state.Worker) bool { return w.Status == state.NodeReady && pool.Has(w) }):
		r.Tier = volleyv1.WaitTier_WAIT_TIER_NO_WORKERS
		r.Reason = fmt.Sprintf("%s %s: pool %s has no node that takes work; the cluster has %d", what, waits, name, s.ReadyWorkers())
		r.Remedy = fmt.Sprintf("start one with `volley worker --pool %s`, or ask an operator for `volley pool set %[1]s --nodes`", name)
	default:
		explain(j, what, r)
	}
}

// formatChosenPool returns " of pool a" for a job in one of the pools that were set, and else "".
func formatChosenPool(j *state.Job) string {
	if pool := j.Place.ChosenPool(); pool != "" {
		return " of pool " + pool
	}
	return ""
}
