// SPDX-License-Identifier: Apache-2.0

package main

import (
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/mem"
)

// gRPC clears a whole buffer for each message, and by default has no size between 32 KiB and 1 MiB. Files travel in
// messages of 64 or 256 KiB and a few bytes. The pool is global, so only a program may replace it.
func init() {
	experimental.SetDefaultBufferPool(mem.NewTieredBufferPool(256, 4<<10, 16<<10, 32<<10, 72<<10, 264<<10, 1<<20))
}
