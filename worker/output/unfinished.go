// SPDX-License-Identifier: Apache-2.0

package output

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"os"
	"slices"
)

// unfinishedName is the file that says where the output of running attempts begins.
const unfinishedName = "unfinished"

// unfinishedAttempt is one row of that file. It is followed by its crc32c; a row whose checksum is
// wrong is free.
type unfinishedAttempt struct {
	Job, Index       uint64
	Attempt, Segment uint32
	Start            [2]int64
}

const unfinishedRowBytes = 44

// unfinishedFile lets the next process find the output of attempts that were running when this one
// was killed. Guarded by Store.mu.
type unfinishedFile struct {
	file *os.File
	rows int   // in the file
	free []int // rows that can be used again
}

// open returns the attempts that an earlier process has left in the file.
func (u *unfinishedFile) open(path string) (left []unfinishedAttempt, err error) {
	if u.file, err = os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600); err != nil {
		return nil, err
	}
	content, err := io.ReadAll(u.file)
	for row := range slices.Chunk(content, unfinishedRowBytes) {
		var a unfinishedAttempt
		n, err := binary.Decode(row, binary.LittleEndian, &a)
		if err == nil && len(row) == unfinishedRowBytes && binary.LittleEndian.Uint32(row[n:]) == crc32.Checksum(row[:n], castagnoli) {
			left = append(left, a)
		}
	}
	return left, err
}

// clear forgets what open has returned.
func (u *unfinishedFile) clear() error { return u.file.Truncate(0) }

// add lists an attempt unless it is listed.
func (u *unfinishedFile) add(a *liveAttempt) error {
	if a.listed {
		return nil
	}
	if n := len(u.free); n > 0 {
		a.row, u.free = u.free[n-1], u.free[:n-1]
	} else {
		a.row = u.rows
		u.rows++
	}
	a.listed = true
	row, err := binary.Append(nil, binary.LittleEndian, unfinishedAttempt{a.ref.Job, a.ref.Index, a.ref.Attempt, a.seg, a.start})
	return errors.Join(err, u.write(a.row, binary.LittleEndian.AppendUint32(row, crc32.Checksum(row, castagnoli))))
}

// remove frees the row of a listed attempt. It must be called before the next attempt writes to the
// segment.
func (u *unfinishedFile) remove(a *liveAttempt) error {
	u.free = append(u.free, a.row)
	return u.write(a.row, make([]byte, unfinishedRowBytes))
}

func (u *unfinishedFile) write(row int, content []byte) error {
	_, err := u.file.WriteAt(content, int64(row)*unfinishedRowBytes)
	return err
}

func (u *unfinishedFile) close() error {
	if u.file == nil {
		return nil
	}
	return u.file.Close()
}
