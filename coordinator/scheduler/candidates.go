// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"cmp"
	"maps"
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// candidate is a worker with room for n nodes of a group.
type candidate struct {
	w            *state.Worker
	n            uint64
	freeCPUMilli int64
	// deviceDistance is the largest distance between the devices that a node would get.
	deviceDistance int64
	// lastResort is set for workers named in Scheduler.Avoid.
	lastResort bool
}

// maxDistanceChecks is the largest number of candidates for which device distances are
// compared.
const maxDistanceChecks = 256

// pickCandidates picks the workers for a group. It prefers, in this order: the zone with the
// least room that holds the whole group; permanent workers; few workers, if nodes may share them; devices near
// each other; and the fullest workers, to keep room for large jobs (the emptiest, if the job
// is to be spread).
func pickCandidates(j *state.Job, p *nodeGroup, candidates []candidate, taken map[uint32]*state.Room) []candidate {
	want := uint64(len(p.numbers))
	sortCandidates(j, p, candidates, taken)
	var got uint64
	for i := range candidates {
		candidates[i].n = min(candidates[i].n, want-got)
		if got += candidates[i].n; got == want {
			candidates = candidates[:i+1]
			break
		}
	}
	sortByZone(candidates)
	return candidates
}

// sortByZone sorts by zone and worker, so that nodes with adjacent numbers are close to each
// other.
func sortByZone(candidates []candidate) {
	slices.SortStableFunc(candidates, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(a.w.Zone(), b.w.Zone()), cmp.Compare(a.w.Num, b.w.Num))
	})
}

func sortCandidates(j *state.Job, p *nodeGroup, candidates []candidate, taken map[uint32]*state.Room) {
	want := uint64(len(p.numbers))
	rank := rankZones(candidates, want)
	if p.shape.GPU*int64(p.ranksPerNode) > 1 && len(candidates) <= maxDistanceChecks {
		for i := range candidates {
			room := candidates[i].w.Room()
			if t := taken[candidates[i].w.Num]; t != nil {
				room = *t
			}
			devices, _ := p.allocateNode(&room)
			candidates[i].deviceDistance = maxDeviceDistance(candidates[i].w, devices)
		}
	}
	spread := j.Spec.GetPlacement().GetStrategy() == volleyv1.PlacementStrategy_PLACEMENT_STRATEGY_SPREAD
	slices.SortFunc(candidates, func(a, b candidate) int {
		free := cmp.Compare(a.freeCPUMilli, b.freeCPUMilli)
		if spread {
			free = -free
		}
		return cmp.Or(b2i(a.lastResort)-b2i(b.lastResort), cmp.Compare(rank[a.w.Zone()], rank[b.w.Zone()]), comparePermanentFirst(a.w, b.w),
			cmp.Compare(min(b.n, want), min(a.n, want)), cmp.Compare(a.deviceDistance, b.deviceDistance), free, cmp.Compare(a.w.Num, b.w.Num))
	})
}

// rankZones ranks the zones with enough room first, smallest first; then the others, largest first.
func rankZones(candidates []candidate, want uint64) map[string]int {
	total := map[string]uint64{}
	for _, s := range candidates {
		if !s.lastResort {
			total[s.w.Zone()] += s.n
		}
	}
	names := slices.Sorted(maps.Keys(total))
	slices.SortStableFunc(names, func(a, b string) int {
		x, y := total[a], total[b]
		if x >= want && y >= want {
			return cmp.Compare(x, y)
		}
		return cmp.Compare(y, x)
	})
	rank := map[string]int{}
	for i, z := range names {
		rank[z] = i - len(names)
	}
	return rank
}

// maxDeviceDistance returns the largest distance between two of the devices.
func maxDeviceDistance(w *state.Worker, devices []uint32) (far int64) {
	const unknown = 7 // across NUMA nodes
	table := w.Devices()
	for n, a := range devices {
		for _, b := range devices[:n] {
			switch d := table[a].Info.GetDistance(); {
			case a == b:
			case int(b) < len(d):
				far = max(far, int64(d[b]))
			default:
				far = max(far, unknown)
			}
		}
	}
	return far
}

func b2i(b bool) int {
	if b {
		return 1
	}
	return 0
}
