// SPDX-License-Identifier: Apache-2.0

package output

import (
	"cmp"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

// punchHoles frees the space of removed attempts in segments that others still use. It reorders entries. Errors are
// ignored: the space is then freed with the segment.
func punchHoles(dir string, entries []entry) {
	for _, stream := range []Stream{Stdout, Stderr} {
		slices.SortFunc(entries, func(a, b entry) int {
			return cmp.Or(cmp.Compare(a.segment, b.segment), cmp.Compare(a.off[stream], b.off[stream]))
		})
		var holes []span // merged, since only whole blocks are freed
		for _, e := range entries {
			off, length := int64(e.off[stream]), int64(e.length[stream])
			if n := len(holes) - 1; n >= 0 && holes[n].segment == e.segment && holes[n].end == off {
				holes[n].end += length
			} else if length > 0 {
				holes = append(holes, span{e.segment, off, off + length})
			}
		}
		for _, hole := range holes {
			if f, err := os.OpenFile(segmentPath(dir, hole.segment, stream), os.O_WRONLY, 0); err == nil {
				_ = unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, hole.off, hole.length())
				_ = f.Close()
			}
		}
	}
}
