// SPDX-License-Identifier: Apache-2.0

package imagestore

import (
	"bytes"
	"os"
)

// minHoleBytes is the shortest write that may become a hole.
const minHoleBytes = 16 << 10

// sparseWriter writes a new file, and leaves a hole for a write of only zeros: most archives
// do not mark the holes of sparse files. The caller sets the size if the file has holes.
type sparseWriter struct {
	file              *os.File
	offset, holeBytes int64
}

func (w *sparseWriter) Write(p []byte) (n int, err error) {
	if len(p) >= minHoleBytes && p[0] == 0 && bytes.Equal(p[1:], p[:len(p)-1]) {
		n = len(p)
		w.holeBytes += int64(n)
	} else {
		n, err = w.file.WriteAt(p, w.offset)
	}
	w.offset += int64(n)
	return n, err
}
