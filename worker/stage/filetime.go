// SPDX-License-Identifier: Apache-2.0

package stage

import (
	"cmp"
	"slices"
	"time"
)

// processStart stands for the time of files that have none, and gives all projects of this process one mark. So a file
// has the same time in one job as in the next.
var processStart = time.Now()

// setFileTimes sets the modification times of the entries of a project that is laid out at made. They are the files'
// original times, so that programs see which file is newer.
//
// The digits below a millisecond are a mark, by which an unchanged file is known.
func setFileTimes(entries []entry, made time.Time) {
	var newest int64
	for i := range entries {
		newest = max(newest, entries[i].input.GetModifiedMs())
	}
	unknown := cmp.Or(newest, processStart.Add(-2*time.Second).UnixMilli())
	times := make([]int64, len(entries))
	for i := range entries {
		times[i] = cmp.Or(entries[i].input.GetModifiedMs(), unknown)
	}
	moved := moveBack(times, made.Add(-time.Second).UnixMilli())
	for i, ms := range times {
		entries[i].modified = time.UnixMilli(cmp.Or(moved[ms], ms)).Add(markOf(processStart))
	}
}

// moveBack returns replacements for the times after latest, as of a fresh edit or a clock that is ahead, so that
// whatever a task writes is newer. Times keep their order, and up to a second of their distance; for that some earlier
// ones may move too. All are Unix milliseconds.
func moveBack(times []int64, latest int64) map[int64]int64 {
	if !slices.ContainsFunc(times, func(ms int64) bool { return ms > latest }) {
		return nil
	}
	const maxDistance = 1000
	distinct := slices.Compact(slices.Sorted(slices.Values(times)))
	moved := map[int64]int64{}
	for i := len(distinct) - 1; i >= 0 && distinct[i] > latest; i-- {
		moved[distinct[i]] = latest
		if i > 0 {
			latest -= min(distinct[i]-distinct[i-1], maxDistance)
		}
	}
	return moved
}

// isFileTime says whether t comes from setFileTimes in the process that had the mark. No write of a task can bring such
// a time.
func isFileTime(t, made time.Time, mark time.Duration) bool {
	return t.Before(made) && time.Duration(t.Nanosecond())%time.Millisecond == mark
}

// markOf is odd, which times in whole microseconds are not, such as those of an unpacked archive.
func markOf(t time.Time) time.Duration {
	return time.Duration(t.Unix())%time.Millisecond | 1
}
