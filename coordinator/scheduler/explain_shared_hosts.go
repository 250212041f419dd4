// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxNamedObstacles is how many taken GPUs, and how many avoided nodes, an explanation names.
const maxNamedObstacles = 3

// explainSharedHosts adds the GPUs that others have taken from a job with ready tasks, and the nodes that it avoids.
// now is in Unix milliseconds.
func explainSharedHosts(s *state.State, j *state.Job, what string, now int64, r *volleyv1.ExplainJobResponse) {
	if j.WaitingIn() == nil || r.GetTier() == volleyv1.WaitTier_WAIT_TIER_LIMIT {
		return
	}
	var taken, avoided, full, tooSmall, rules []string
	whose := "its tasks"
	for _, w := range s.Workers() {
		if w.Status != state.NodeReady || !j.Place.Matches(w) {
			continue
		}
		if w.HasFullDisk() {
			full = append(full, s.Launches().HostOf(w))
		} else if tasksAllowedByDisk(s, j, w) == 0 {
			tooSmall = append(tooSmall, s.Launches().HostOf(w))
		} else if len(avoided) < maxNamedObstacles && AvoidsWorker(s, j, w, now) {
			avoided = append(avoided, s.Launches().HostOf(w))
			if findAvoidanceOfUser(s, j, w, now) != avoidNothing {
				whose = "the last jobs of its user"
			}
		}
		if len(rules) < maxNamedObstacles {
			rules = append(rules, describeDeviceRules(j, w)...)
		}
		if !AwaitsTakenDevices(j, w) {
			continue
		}
		if len(taken) < maxNamedObstacles {
			taken = append(taken, describeTakenDevices(j, w, s.Launches().HostOf(w))...)
		}
	}
	taken = taken[:min(len(taken), maxNamedObstacles)]
	switch {
	case len(taken) == 0:
	case couldEverStart(s, j.WaitingIn()):
		r.Reason += "; " + strings.Join(taken, "; ")
	default:
		r.Tier, r.BlockCause = volleyv1.WaitTier_WAIT_TIER_CAPACITY, notBlocked
		r.Reason = what + " waits for a GPU that others use: " + strings.Join(taken, "; ")
		r.Remedy = "wait, or ask for a share that fits; a worker with VOLLEY_USE_BUSY_GPUS=1 uses such GPUs all the same"
	}
	if len(rules) > 0 {
		r.Reason += "; " + strings.Join(rules, "; ")
	}
	if len(full) > 0 {
		r.Reason += "; a full disk keeps tasks from starting on " + strings.Join(full[:min(len(full), maxNamedObstacles)], ", ") + " (see `volley nodes`, and `volley du` for the jobs that hold the space)"
	}
	if len(tooSmall) > 0 {
		r.Reason += "; the job may fill only one disk, so it gets no more tasks for now on " + strings.Join(tooSmall[:min(len(tooSmall), maxNamedObstacles)], ", ")
	}
	if len(avoided) > 0 {
		r.Reason += "; the job avoids " + strings.Join(avoided, ", ") + ", where " + whose + " have failed"
	}
}

// describeTakenDevices says who holds the worker's GPUs. It names each holder once, so that one with many hides no other.
func describeTakenDevices(j *state.Job, w *state.Worker, host string) (texts []string) {
	var reasons []string
	positions := map[string][]string{}
	for i, d := range w.Devices() {
		if d.Foreign.GetMemoryBytes() <= 0 || w.IsOutsideGPUList(j.Shape, i) {
			continue
		}
		reason := d.Foreign.GetReason()
		if positions[reason] == nil {
			reasons = append(reasons, reason)
		}
		positions[reason] = append(positions[reason], strconv.Itoa(i))
	}
	for _, reason := range reasons {
		noun := verb(uint64(len(positions[reason])), "GPU", "GPUs")
		texts = append(texts, fmt.Sprintf("on %s %s of %s, %s", noun, strings.Join(positions[reason], ", "), host, reason))
	}
	return texts
}

// describeDeviceRules says what keeps the job from GPUs of the worker that seem to have room.
func describeDeviceRules(j *state.Job, w *state.Worker) (rules []string) {
	if list := state.DescribeGPUList(w, j.Shape); list != "" {
		rules = append(rules, "the job keeps to "+list)
	}
	asksForShares := j.Shape.GPU > 0 && j.Shape.Share < state.WholeDevice
	if asksForShares && slices.ContainsFunc(w.Devices(), func(d state.Device) bool { return d.Foreign.GetAdmitsOneProcess() }) {
		rules = append(rules, w.Name()+" has GPUs in the compute mode EXCLUSIVE_PROCESS, which tasks cannot share")
	}
	return rules
}

// AwaitsTakenDevices reports whether the worker is large enough for a task of the job, and would have more room if
// others left its GPUs.
func AwaitsTakenDevices(j *state.Job, w *state.Worker) bool {
	if !w.HasTakenDevice(j.Shape) || !j.Place.MayMatch(w) {
		return false
	}
	return fits(state.PlannedWorker(w.Hello).EmptyRoom(), j.Shape) >= uint64(max(j.Spec.GetMultiNode().GetRanksPerNode(), 1))
}
