// SPDX-License-Identifier: Apache-2.0

package workdir

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// renameNoReplace renames, but fails if the new path exists. Not every file system supports that: see orClaim.
func renameNoReplace(from, to string) error {
	return unix.Renameat2(unix.AT_FDCWD, from, unix.AT_FDCWD, to, unix.RENAME_NOREPLACE)
}

// dirStamp detects with one fstat whether entries were added to a directory or removed from it.
//
// Such a change sets the modification time, but a clock that ticks only every few milliseconds may set the
// same time again. So the stamp moves the time into the past, where no change can put it. A task that sets
// that same time itself changes the ctime, which is compared too. So is the link count, which counts
// subdirectories and is 0 if the directory was removed.
type dirStamp struct {
	known bool
	was   unix.Stat_t
}

// dirAge is how far the modification time is set back: more than the
// granularity of any file system.
const dirAge = time.Minute

// newDirStamp stamps an empty directory.
func newDirStamp(f *os.File) (s dirStamp) {
	mod := unix.NsecToTimeval(time.Now().Add(-dirAge).UnixNano())
	// If this fails, the directory is listed after every task.
	s.known = unix.Futimes(int(f.Fd()), []unix.Timeval{mod, mod}) == nil && unix.Fstat(int(f.Fd()), &s.was) == nil
	return s
}

// renew updates the stamp after a rename.
func (s *dirStamp) renew(f *os.File) error {
	if !s.known {
		return nil
	}
	var st unix.Stat_t
	if err := unix.Fstat(int(f.Fd()), &st); err != nil {
		return os.NewSyscallError("fstat", err)
	}
	s.was.Ctim = st.Ctim
	return nil
}

func (s *dirStamp) unchanged(f *os.File) bool {
	var st unix.Stat_t
	return s.known && unix.Fstat(int(f.Fd()), &st) == nil &&
		st.Mode == s.was.Mode && st.Nlink == s.was.Nlink && st.Mtim == s.was.Mtim && st.Ctim == s.was.Ctim
}
