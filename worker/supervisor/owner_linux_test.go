// SPDX-License-Identifier: Apache-2.0

package supervisor

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/gofrs/flock"
	"golang.org/x/sys/unix"
)

// TestSocketOfRoot: the socket that a supervisor of root has left does not keep another user, to
// whom the directory belongs, from starting one.
//
//test:system
func TestSocketOfRoot(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("only root can act as another user")
	}
	const user = 65534
	dir, err := os.MkdirTemp("", "v")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	socket, err := listen(dir)
	if err != nil {
		t.Fatal(err)
	}
	lock := flock.New(filepath.Join(dir, lockName))
	if err := errors.Join(lock.Lock(), os.Chown(dir, user, user), os.Chown(lock.Path(), user, user)); err != nil {
		t.Fatal(err)
	}
	attach := func() error {
		errs := make(chan error)
		go func() {
			runtime.LockOSThread() // the thread ends with the goroutine
			if err := unix.Setfsuid(user); err != nil {
				errs <- err
				return
			}
			_, err := Attach(t.Context(), dir)
			errs <- err
		}()
		return <-errs
	}
	if err := attach(); !errors.Is(err, os.ErrPermission) {
		t.Errorf("while it runs: %v", err)
	}
	if err := errors.Join(socket.Close(), lock.Close()); err != nil {
		t.Fatal(err)
	}
	if err := attach(); !errors.Is(err, ErrNotRunning) {
		t.Errorf("after its end: %v", err)
	}
}
