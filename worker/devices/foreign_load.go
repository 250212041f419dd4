// SPDX-License-Identifier: Apache-2.0

package devices

import (
	"slices"
	"time"

	"github.com/volley-batch/volley/worker/gpu"
)

const (
	// busyHold is for how long others count as computing after they have last done so. A training pauses to load and to
	// save, and each change is an entry of the journal.
	busyHold = time.Minute
	// From this load, in thousandths, a device is busy though no compute process is to be seen, as in a container.
	unexplainedBusyMilli = 500
	// contextBytes is less than any CUDA program holds. A load without it is that of a program that has just ended.
	contextBytes = 64 << 20
)

// foreignLoad follows whether others compute on one device. Like foreignUse, it takes the processes that arrive during
// a claim for the worker's own.
type foreignLoad struct {
	// pids are the compute processes of others.
	pids []int
	// busyAt is when they last kept the device busy. Zero: they do not compute.
	busyAt time.Time
}

func (l *foreignLoad) computes() bool { return !l.busyAt.IsZero() }

func (l *foreignLoad) hasNewProcess(s *gpu.Sample, position int) bool {
	return slices.ContainsFunc(s.Processes, func(p gpu.Process) bool {
		return p.Device == position && p.Kind == gpu.ComputeProcess && !slices.Contains(l.pids, p.PID)
	})
}

func (l *foreignLoad) observe(s *gpu.Sample, position int, usedBytes uint64, isClaimed bool) {
	var pids []int
	var ofProcesses, ofGraphics uint64
	isMeasured := true
	for _, p := range s.Processes {
		if p.Device == position && p.Kind == gpu.GraphicsProcess {
			ofGraphics += uint64(p.SMMilli)
		}
		isForeign := !isClaimed || slices.Contains(l.pids, p.PID)
		if p.Device == position && p.Kind == gpu.ComputeProcess && isForeign {
			pids = append(pids, p.PID)
			ofProcesses += uint64(p.SMMilli)
			isMeasured = isMeasured && p.HasSM
		}
	}
	haveLeft := len(l.pids) > 0 && len(pids) == 0
	l.pids = pids
	ofDevice, hasLoad := s.Readings[position].Get(gpu.Utilization)
	mayBeBusy := isClaimed || !hasLoad || ofDevice >= gpu.BusyMilli
	switch {
	case ofProcesses >= gpu.BusyMilli, !isMeasured && mayBeBusy:
		l.busyAt = s.At
	case haveLeft, usedBytes < contextBytes:
		l.busyAt = time.Time{}
	case !isClaimed && ofDevice >= ofGraphics+unexplainedBusyMilli:
		l.busyAt = s.At
	case s.At.Sub(l.busyAt) > busyHold:
		l.busyAt = time.Time{}
	}
}
