// SPDX-License-Identifier: Apache-2.0

package objstore

import (
	"runtime"
	"sync"

	"golang.org/x/sys/unix"
)

// unmaskedThread runs functions with a umask of 0, where the system lets a thread have its own. It never ends, since that
// would send the parent-death signal to children that the thread has forked before.
var unmaskedThread = sync.OnceValue(func() chan<- func() {
	calls := make(chan func())
	go func() {
		runtime.LockOSThread()
		if err := unix.Unshare(unix.CLONE_FS); err == nil {
			unix.Umask(0)
		}
		for call := range calls {
			call()
		}
	}()
	return calls
})

// callWithoutUmask leaves the umask of other goroutines alone.
func callWithoutUmask(f func() error) error {
	done := make(chan error)
	unmaskedThread() <- func() { done <- f() }
	return <-done
}
