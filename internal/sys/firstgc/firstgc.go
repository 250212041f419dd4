// SPDX-License-Identifier: Apache-2.0

package firstgc

import (
	"os"
	"runtime"
	"runtime/debug"
)

// firstPercent is a GOGC, with which the runtime also scales the 4 MiB of its first collection.
const firstPercent = 800

func init() {
	if os.Getenv("GOGC") == "" {
		delayOneCollection()
	}
}

func delayOneCollection() {
	usual := debug.SetGCPercent(firstPercent)
	garbage := new(*byte) // with a pointer, or the runtime may keep it in one block with live objects
	runtime.AddCleanup(garbage, func(percent int) { debug.SetGCPercent(percent) }, usual)
}
