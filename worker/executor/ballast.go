// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"sync"
	"weak"
)

// ballast is memory that is never written to. It counts as live, so as much garbage again may pile up before a
// collection; the runtime has no setting for a least size of the heap (Go 1.26, go.dev/doc/gc-guide, "GOGC").
//
// A fast warm program turns over 200 MB a second in a heap of 10 MB. Each collection stops the goroutines that
// serve records twice, and a program has only a fraction of a millisecond of work in hand.
type ballast [32 << 20]byte

// lastBallast is the one ballast of this process, for as long as somebody holds it.
var lastBallast struct {
	sync.Mutex
	pointer weak.Pointer[ballast]
}

// sharedBallast returns the ballast that others hold, or else a new one.
func sharedBallast() *ballast {
	lastBallast.Lock()
	defer lastBallast.Unlock()
	b := lastBallast.pointer.Value()
	if b == nil {
		b = new(ballast)
		lastBallast.pointer = weak.Make(b)
	}
	return b
}
