// SPDX-License-Identifier: Apache-2.0

package permit

import "time"

// guard is the margin by which a rate's window is planned longer than it is. It covers
// permits used a little late, clock error, and varying latency to the remote service.
type guard struct {
	total time.Duration
	// validity is how long a permit may be used: what the other parts leave of the total.
	validity time.Duration
	// clockError is how far a worker's view of the coordinator's clock may be off. It counts
	// twice, for the first use in a window and for the last.
	clockError time.Duration
}

const (
	// guardShare makes the guard 1/180 of the window, which costs 0.55 % of the
	// rate. Short windows lose more to minGuard, 1.4 % of a second: a permit that
	// is valid for only a few milliseconds is often missed on a busy machine.
	guardShare = 180
	minGuard   = 14 * time.Millisecond
	maxGuard   = 340 * time.Millisecond
	// minClockError is the most that a time exchange within a data centre is off.
	minClockError = time.Millisecond
	// minJitter is the least allowance for varying latency to the remote service. It includes
	// the time between reading the clock and sending, which is milliseconds on a busy machine.
	minJitter = 6 * time.Millisecond
)

func guardOf(window time.Duration) guard {
	all := min(max(window/guardShare, minGuard), maxGuard)
	wrong, way := max(all/16, minClockError), max(all/8, minJitter)
	return guard{total: all, validity: all - 2*wrong - way, clockError: wrong}
}
