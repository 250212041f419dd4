// SPDX-License-Identifier: Apache-2.0

package ballast

import (
	"sync"
	"weak"
)

// Ballast has its effect for as long as somebody has a pointer to it.
type Ballast [32 << 20]byte

// last is the one ballast of this process, for as long as somebody holds it.
var last struct {
	sync.Mutex
	pointer weak.Pointer[Ballast]
}

// Shared returns the ballast that others hold, or else a new one. It is safe for concurrent use.
func Shared() *Ballast {
	last.Lock()
	defer last.Unlock()
	b := last.pointer.Value()
	if b == nil {
		b = new(Ballast)
		last.pointer = weak.Make(b)
	}
	return b
}
