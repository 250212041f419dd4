// SPDX-License-Identifier: Apache-2.0

package stage

import (
	"cmp"
	"time"
)

// fileTime returns the modification time for a file of a project that was created at made. It is the
// file's original time (modifiedMs, Unix ms; 0: unknown), so that programs see which file is newer. If
// the project's newest file (newestMs) is not older than made, as with clock skew, all times are moved
// back by the same amount, so that whatever a task writes is newer.
//
// The digits below a millisecond are the project's mark, by which an unchanged file is known.
func fileTime(modifiedMs, newestMs int64, made time.Time) time.Time {
	latest := made.Add(-time.Second).UnixMilli()
	ms := cmp.Or(modifiedMs, newestMs, latest) - max(0, newestMs-latest)
	return time.UnixMilli(ms).Add(markOf(made))
}

// isFileTime says whether t comes from fileTime. No write of a task can bring such a time.
func isFileTime(t, made time.Time) bool {
	return t.Before(made) && time.Duration(t.Nanosecond())%time.Millisecond == markOf(made)
}

// markOf is odd, which times in whole microseconds are not, such as those of an unpacked archive.
func markOf(made time.Time) time.Duration {
	return time.Duration(made.Unix())%time.Millisecond | 1
}
