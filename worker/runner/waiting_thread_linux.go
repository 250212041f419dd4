// SPDX-License-Identifier: Apache-2.0

package runner

import "golang.org/x/sys/unix"

func currentThreadID() int { return unix.Gettid() }

// wakeThread interrupts a thread's poll. The Go runtime handles SIGURG, and does not mind a spurious one.
func wakeThread(id int) { _ = unix.Tgkill(unix.Getpid(), id, unix.SIGURG) }
