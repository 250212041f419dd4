// SPDX-License-Identifier: Apache-2.0

package supervisor

import (
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// shortSocketDir returns a short path to the directory, valid until release, because the address of a
// unix socket holds only about 100 bytes.
func shortSocketDir(dir string) (short string, release func(), err error) {
	fd, err := unix.Open(dir, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return "", nil, &os.PathError{Op: "open", Path: dir, Err: err}
	}
	return "/proc/self/fd/" + strconv.Itoa(fd), func() { _ = unix.Close(fd) }, nil
}
