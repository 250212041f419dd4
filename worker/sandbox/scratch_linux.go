// SPDX-License-Identifier: Apache-2.0

package sandbox

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// scratch is a directory that is empty when a task begins.
type scratch struct {
	dir *os.File // nil: there is none
	// keep are the names of mount points, which stay.
	keep []string
	// stamp is the directory's status when it was last empty. Its mtime is set back, so that any later
	// change differs; a task that forges the mtime changes the ctime.
	stamp unix.Stat_t
	clean bool
}

// stampAge is how far the stamp is set back: more than the granularity of any file
// system.
const stampAge = time.Minute

func (s *scratch) isDirty() bool {
	var st unix.Stat_t
	return !s.clean || unix.Fstat(int(s.dir.Fd()), &st) != nil || st.Mtim != s.stamp.Mtim || st.Ctim != s.stamp.Ctim
}

// wipe removes what the tasks before have left. For most tasks this is one fstat.
func (s *scratch) wipe() error {
	if s.dir == nil || !s.isDirty() {
		return nil
	}
	s.clean = false
	if _, err := s.dir.Seek(0, 0); err != nil {
		return err
	}
	names, err := s.dir.Readdirnames(-1)
	if err != nil {
		return err
	}
	// By the descriptor: the directory may have a path in its own mount
	// namespace only. RemoveAll follows no links.
	base := "/proc/self/fd/" + strconv.Itoa(int(s.dir.Fd())) + "/"
	var errs []error
	for _, name := range names {
		if !slices.Contains(s.keep, name) {
			errs = append(errs, os.RemoveAll(base+name))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("remove what the last task left: %w", err)
	}
	mod := unix.NsecToTimeval(time.Now().Add(-stampAge).UnixNano())
	if err := unix.Futimes(int(s.dir.Fd()), []unix.Timeval{mod, mod}); err != nil {
		return nil // without a stamp it is listed before every task
	}
	s.clean = unix.Fstat(int(s.dir.Fd()), &s.stamp) == nil
	return nil
}

func (s *scratch) close() {
	if s != nil && s.dir != nil {
		_ = s.dir.Close() // only read
		s.dir = nil
	}
}
