// SPDX-License-Identifier: Apache-2.0

package folder

import (
	"hash/crc32"
	"os"
	"path/filepath"
	"sync"
	"syscall"
)

// claimsFile tells the commands of a folder what the others are at. The coordinator cannot tell: just after a change of
// owner, they are still on their way to it. A claim is a shared lock on one byte of the empty file. It ends with its
// process at the latest, and only other processes see it. Where there are no such locks, nobody sees any claim.
const claimsFile = "claims"

const (
	// movingByte is claimed by a command that moves the coordinator to a host.
	movingByte = 0
	// firstNameByte begins the bytes for the names of jobs that are followed.
	firstNameByte = 1
)

// claimFiles are by state directory. They are never closed, since closing any descriptor of a file drops all locks that
// the process has on it.
var claimFiles struct {
	mu    sync.Mutex
	byDir map[string]*os.File
}

// openClaims returns nil if the file cannot be opened with these flags.
func openClaims(dir string, flags int) *os.File {
	claimFiles.mu.Lock()
	defer claimFiles.mu.Unlock()
	if claimFiles.byDir == nil {
		claimFiles.byDir = map[string]*os.File{}
	}
	if claimFiles.byDir[dir] == nil {
		claimFiles.byDir[dir], _ = os.OpenFile(filepath.Join(dir, claimsFile), flags, 0o600)
	}
	return claimFiles.byDir[dir]
}

func claimByte(dir string, offset int64) (release func()) {
	file := openClaims(dir, os.O_RDWR|os.O_CREATE)
	if file == nil {
		return func() {}
	}
	_ = syscall.FcntlFlock(file.Fd(), syscall.F_SETLK, &syscall.Flock_t{Type: syscall.F_RDLCK, Start: offset, Len: 1})
	return func() {
		_ = syscall.FcntlFlock(file.Fd(), syscall.F_SETLK, &syscall.Flock_t{Type: syscall.F_UNLCK, Start: offset, Len: 1})
	}
}

func isClaimedByOthers(dir string, start, length int64) bool {
	file := openClaims(dir, os.O_RDWR)
	if file == nil {
		return false
	}
	lock := syscall.Flock_t{Type: syscall.F_WRLCK, Start: start, Len: length}
	err := syscall.FcntlFlock(file.Fd(), syscall.F_GETLK, &lock)
	return err == nil && lock.Type != syscall.F_UNLCK
}

// byteOfName stays below 2 GiB, beyond which some file servers have no locks.
func byteOfName(name string) int64 { return firstNameByte + int64(crc32.ChecksumIEEE([]byte(name))>>2) }

// MarkFollowed says, until this process exits, that it follows a job with a name.
func MarkFollowed(dir, name string) { claimByte(dir, byteOfName(name)) }

// IsFollowedByOthers reports whether another process has called MarkFollowed with a name.
func IsFollowedByOthers(dir, name string) bool { return isClaimedByOthers(dir, byteOfName(name), 1) }

func hasOtherFollowers(dir string) bool {
	const toTheEnd = 0
	return isClaimedByOthers(dir, firstNameByte, toTheEnd)
}

func isBeingMoved(dir string) bool { return isClaimedByOthers(dir, movingByte, 1) }

// startCheckName is no name of a job. A command follows it while it asks the background process whether its job can start.
const startCheckName = "/start"

func isCheckingStart(dir string) bool { return IsFollowedByOthers(dir, startCheckName) }
