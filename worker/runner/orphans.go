// SPDX-License-Identifier: Apache-2.0

package runner

import "sync/atomic"

// firstThreadFree: see KeepFirstThread.
var firstThreadFree atomic.Bool

// KeepFirstThread declares that the program will not fork on its main thread, because main has locked
// itself to it and only waits. On Linux, runners created afterwards kill whatever tasks leave running,
// in any group or session: the process becomes a subreaper, and the kernel reparents orphans to the
// main thread. The program must not ask package signal for SIGCHLD, which it no longer gets.
func KeepFirstThread() { firstThreadFree.Store(true) }
