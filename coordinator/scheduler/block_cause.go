// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	notBlocked        = volleyv1.BlockCause_BLOCK_CAUSE_UNSPECIFIED
	blockedByNoNodes  = volleyv1.BlockCause_BLOCK_CAUSE_NO_NODES
	blockedByNodeSize = volleyv1.BlockCause_BLOCK_CAUSE_NODE_SIZE
	blockedByLimit    = volleyv1.BlockCause_BLOCK_CAUSE_POOL_LIMIT
	blockedByDisabled = volleyv1.BlockCause_BLOCK_CAUSE_POOL_DISABLED
)

// causesByNearness begins with the cause of a pool that comes closest to running a job.
var causesByNearness = []volleyv1.BlockCause{notBlocked, blockedByNoNodes, blockedByNodeSize, blockedByLimit, blockedByDisabled}

func isNearer(a, b volleyv1.BlockCause) bool {
	return slices.Index(causesByNearness, a) < slices.Index(causesByNearness, b)
}

// BlockCauseOf says why ready tasks of the job would not start even if all other work ended. All jobs of a class
// have the same answer, unless they differ in what a provider does for them.
func BlockCauseOf(s *state.State, j *state.Job) volleyv1.BlockCause {
	cause := blockCauseWithoutLaunches(s, j)
	if cause == notBlocked {
		return cause
	}
	isStartedByHand := func(w *state.Worker) bool {
		return w.Hello.GetLaunchId() == "" && w.Status != state.NodeLeft && j.Place.Matches(w)
	}
	if waits := machineWaitsOf(s, j); len(waits) > 0 {
		if ofPools := machineOutlooks[waits[0].GetCause()].blocked; isNearer(ofPools, cause) || !slices.ContainsFunc(s.Workers(), isStartedByHand) {
			return ofPools
		}
	}
	return cause
}

func blockCauseWithoutLaunches(s *state.State, j *state.Job) volleyv1.BlockCause {
	if !s.Pools().HasChoice(j) {
		return blockCauseInPool(s, j)
	}
	cause := blockedByDisabled
	for _, pool := range s.Queue(j.Spec.GetQueue()).GetPools() {
		if c := blockCauseInPool(s, j.InPool(pool)); isNearer(c, cause) {
			cause = c
		}
	}
	return cause
}

// blockCauseInPool is BlockCauseOf for a job that has one pool.
func blockCauseInPool(s *state.State, j *state.Job) volleyv1.BlockCause {
	if s.Pools().InUse() && (isOutsideQueue(s, j) || s.Pools().Get(s.Pools().PoolOf(j)).Disabled()) {
		return blockedByDisabled
	}
	if _, ok := limitTooSmallFor(s, j); ok {
		return blockedByLimit
	}
	if j.MultiNode() == nil {
		return blockCauseOfNodes(s, j, &nodeGroup{shape: j.Shape, ranksPerNode: 1, numbers: []uint32{0}})
	}
	groups := nodeGroupsOf(j, j.MultiNode().LeastNodes())
	cause := notBlocked
	for i := range groups {
		if c := blockCauseOfNodes(s, j, &groups[i]); isNearer(cause, c) {
			cause = c
		}
	}
	if cause == notBlocked && len(groups) > 1 && fitsOnlySeparately(newPlacer(s), j, groups) {
		return blockedByNoNodes
	}
	return cause
}

// blockCauseOfNodes says why the workers could not hold a group of nodes of the job, if they were empty.
func blockCauseOfNodes(s *state.State, j *state.Job, p *nodeGroup) volleyv1.BlockCause {
	var held uint64
	var anyReady, anyLargeEnough bool
	for _, w := range s.Workers() {
		isOnlyHomeMissing := j.Place.LacksHome(w) && j.Place.AccountRefusal(w) != ""
		if whole := w.EmptyRoom(); isOnlyHomeMissing && w.Status != state.NodeLeft && p.countFitting(&whole) > 0 {
			anyLargeEnough = true // as one that is lost
		}
		if w.Status == state.NodeLeft || !j.Place.Matches(w) {
			// A node that refuses the job's mounts or platform is as one that is too small: more like it would not help.
			anyReady = anyReady || w.Status == state.NodeReady && j.Place.RefusesImage(w)
			continue
		}
		whole := w.EmptyRoom()
		if w.HasTakenDevice(p.shape) { // the work of others ends too
			whole = state.PlannedWorker(w.Hello).EmptyRoom()
		}
		n := p.countFitting(&whole)
		if w.Status == state.NodeReady {
			if anyReady, held = true, held+n; held >= uint64(len(p.numbers)) {
				return notBlocked
			}
		}
		if n == 0 && p.shape.GPU > 0 { // it may be large enough when its devices work again
			all, out := w.CountDevices(p.shape)
			n = uint64(b2i(out > 0 && int64(all) >= p.nodeShape().GPU))
		}
		anyLargeEnough = anyLargeEnough || n > 0
	}
	if anyReady && !anyLargeEnough {
		return blockedByNodeSize
	}
	return blockedByNoNodes
}

// isOutsideQueue reports whether the job names a pool that its queue has lost since the submit.
func isOutsideQueue(s *state.State, j *state.Job) bool {
	pools, named := s.Queue(j.Spec.GetQueue()).GetPools(), j.Spec.GetPlacement().GetPool()
	return named != "" && len(pools) > 0 && !slices.Contains(pools, named)
}

// limitTooSmallFor returns a limit of the job's pool that it needs more than.
func limitTooSmallFor(s *state.State, j *state.Job) (state.QuotaBound, bool) {
	for b := range s.Quotas().Bounds(j) {
		if b.Subject.IsPool() && b.NeverFits() {
			return b, true
		}
	}
	return state.QuotaBound{}, false
}
