// SPDX-License-Identifier: Apache-2.0

package sandbox

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// blockSize is how many user ids a worker takes: one for each slot that it may
// have by default.
const blockSize = 1024

// defaultRanges are tried in order; the first that the user namespace maps is used. systemd lists
// 1879048192 and up as unused. The second is its range for dynamic users, the only one left in a
// namespace of 65536 IDs.
var defaultRanges = [][2]uint32{{1879048192, 1879048192 + 65535}, {61184, 65519}}

// uidBlock is the UID range of one worker. Slots count up from first; last stays unused.
type uidBlock struct {
	first, last uint32
	lock        *os.File
}

// lockUIDBlock finds a block of the range that no other worker of this machine has. The lock is
// released when the process exits.
func lockUIDBlock(dir string, first, last uint32) (uidBlock, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return uidBlock{}, fmt.Errorf("sandbox: user ids: %w", err)
	}
	for at := uint64(first); at < uint64(last); at += blockSize {
		b := blockAt(uint32(at), last)
		f, err := os.OpenFile(filepath.Join(dir, strconv.FormatUint(at, 10)), os.O_RDWR|os.O_CREATE, 0o600)
		if err != nil {
			return uidBlock{}, fmt.Errorf("sandbox: user ids: %w", err)
		}
		err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		if err == nil {
			b.lock = f
			return b, nil
		}
		_ = f.Close() // holds no data
		if !errors.Is(err, unix.EWOULDBLOCK) {
			return uidBlock{}, fmt.Errorf("sandbox: user ids: lock %s: %w", f.Name(), err)
		}
	}
	return uidBlock{}, fmt.Errorf("sandbox: %w from %d to %d; name another range", ErrUIDsTaken, first, last)
}

// blockAt returns the block that begins at first, in a range that ends at last. It is not locked.
func blockAt(first, last uint32) uidBlock {
	return uidBlock{first: first, last: uint32(min(uint64(first)+blockSize-1, uint64(last)))}
}

// unusedUID returns a UID that no process has. It is inside the block, because one outside could be in
// use.
func (u uidBlock) unusedUID() uint32 { return u.last }

// uidOfSlot is the user id of a slot.
func (u uidBlock) uidOfSlot(slot int) (uint32, error) {
	if id := uint64(u.first) + uint64(slot); slot >= 0 && id < uint64(u.last) {
		return uint32(id), nil
	}
	return 0, fmt.Errorf("sandbox: user ids %d-%d are too few for slot %d (the last one is kept free)", u.first, u.last, slot)
}

func (u uidBlock) release() {
	if u.lock != nil {
		_ = u.lock.Close() // holds no data
	}
}

// isMapped says whether ids of the range exist in this user namespace.
func isMapped(idMap []byte, first, last uint32) bool {
	for line := range strings.Lines(string(idMap)) {
		f := strings.Fields(line)
		if len(f) != 3 {
			continue
		}
		start, serr := strconv.ParseUint(f[0], 10, 64)
		n, nerr := strconv.ParseUint(f[2], 10, 64)
		if serr == nil && nerr == nil && uint64(first) >= start && uint64(last) < start+n {
			return true
		}
	}
	return false
}

// defaultRange is the first of the default ranges that this system has.
func defaultRange() (first, last uint32, err error) {
	uids, uerr := os.ReadFile("/proc/self/uid_map")
	gids, gerr := os.ReadFile("/proc/self/gid_map")
	if err := errors.Join(uerr, gerr); err != nil {
		return 0, 0, err
	}
	for _, r := range defaultRanges {
		if isMapped(uids, r[0], r[1]) && isMapped(gids, r[0], r[1]) {
			return r[0], r[1], nil
		}
	}
	return 0, 0, errors.New("the user namespace of the worker maps no user ids for tasks")
}
