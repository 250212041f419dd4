// SPDX-License-Identifier: Apache-2.0

package firstgc

import (
	"cmp"
	"os"
	"runtime"
	"runtime/debug"
	"sync"
)

// firstPercent is a GOGC, with which the runtime also scales the 4 MiB of its first collection.
const firstPercent = 800

// later is the GOGC of SetPercent; 0: there is none.
var later struct {
	sync.Mutex
	percent int
}

// SetPercent is debug.SetGCPercent, except that the first collection does not undo it, and a GOGC of the user stays.
func SetPercent(percent int) {
	if os.Getenv("GOGC") != "" {
		return
	}
	later.Lock()
	defer later.Unlock()
	later.percent = percent
	debug.SetGCPercent(percent)
}

func restorePercent(usual int) {
	later.Lock()
	defer later.Unlock()
	debug.SetGCPercent(cmp.Or(later.percent, usual))
}

func init() {
	if os.Getenv("GOGC") == "" {
		delayOneCollection()
	}
}

func delayOneCollection() {
	usual := debug.SetGCPercent(firstPercent)
	garbage := new(*byte) // with a pointer, or the runtime may keep it in one block with live objects
	runtime.AddCleanup(garbage, restorePercent, usual)
}
