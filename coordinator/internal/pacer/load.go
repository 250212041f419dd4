// SPDX-License-Identifier: Apache-2.0

package pacer

import volleyv1 "github.com/volley-batch/volley/proto/volley/v1"

const (
	// A limit is full if requests spend fullWaitShare of their time waiting for it, and either fullQueue of them wait or each
	// waits fullWaitMS. With a shorter queue, permits go unused whenever answers come unevenly.
	fullWaitShare = 0.05
	fullQueue     = 4
	fullWaitMS    = 1000
)

// load is the sum of some JobLoads, which have the meaning of its fields.
type load struct {
	// elapsedMS is the time that they cover, however many workers have sent them.
	elapsedMS                              float64
	processMS, cpuMS, waitingMS, callingMS float64
	calls                                  float64
	// These are the largest.
	memoryBytes, leastCPUMilli, leastMemoryBytes int64
}

func loadOf(m *volleyv1.JobLoad) load {
	return load{
		processMS: float64(m.GetProcessMs()), cpuMS: float64(m.GetCpuMs()), waitingMS: float64(m.GetWaitingMs()), callingMS: float64(m.GetCallingMs()),
		calls: float64(m.GetCalls()), memoryBytes: m.GetMemoryBytes(), leastCPUMilli: m.GetLeastCpuMilli(), leastMemoryBytes: m.GetLeastMemoryBytes(),
	}
}

func (l *load) add(more load) {
	l.elapsedMS += more.elapsedMS
	l.processMS += more.processMS
	l.cpuMS += more.cpuMS
	l.waitingMS += more.waitingMS
	l.callingMS += more.callingMS
	l.calls += more.calls
	l.memoryBytes = max(l.memoryBytes, more.memoryBytes)
	l.leastCPUMilli = max(l.leastCPUMilli, more.leastCPUMilli)
	l.leastMemoryBytes = max(l.leastMemoryBytes, more.leastMemoryBytes)
}

// ratio is 0 if nothing was measured.
func ratio(a, b float64) float64 {
	if b == 0 {
		return 0
	}
	return a / b
}

// meanCPUMilli is what one process has used.
func (l *load) meanCPUMilli() float64 { return 1000 * ratio(l.cpuMS, l.processMS) }

func (l *load) meanWaiting() float64 { return ratio(l.waitingMS, l.elapsedMS) }

func (l *load) meanCalling() float64 { return ratio(l.callingMS, l.elapsedMS) }

// callsPerProcess is how many requests a process has open at once, and at least 1.
func (l *load) callsPerProcess() float64 {
	return max(ratio(l.callingMS+l.waitingMS, l.processMS), 1)
}

// latencyMS is how long a call is in flight, and roundTripMS includes its wait for a permit. Both follow from
// Little's law, so they also rise with calls that have not ended yet.
func (l *load) latencyMS() float64 { return ratio(l.callingMS, l.calls) }

func (l *load) roundTripMS() float64 { return ratio(l.callingMS+l.waitingMS, l.calls) }

// seesCalls is false for a program that takes permits of a rate on the socket, which end at once.
func (l *load) seesCalls() bool { return l.latencyMS() >= 1 }

// fillsLimit reports whether more requests would only wait longer.
func (l *load) fillsLimit() bool {
	hasQueue := l.meanWaiting() >= fullQueue || l.waitingMS >= fullWaitMS*max(l.calls, 1)
	isStopped := l.calls == 0 && l.callingMS == 0
	waitsOften := ratio(l.waitingMS, l.waitingMS+l.callingMS) >= fullWaitShare
	return waitsOften && (hasQueue || isStopped)
}
