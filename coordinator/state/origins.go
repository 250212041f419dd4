// SPDX-License-Identifier: Apache-2.0

package state

// originRun says where the results of successive tasks come from that were taken over:
// the job that ran them, whatever jobs had them in between, and the first index there.
type originRun struct{ first, count, job, from uint64 }

// TaskRef names a task.
type TaskRef struct{ Job, Index uint64 }

// packOrigins writes four numbers for each run, as SnapshotJob.taken has them.
func packOrigins(runs []originRun) []uint64 {
	list := make([]uint64, 0, 4*len(runs))
	for _, r := range runs {
		list = append(list, r.first, r.count, r.job, r.from)
	}
	return list
}

func unpackOrigins(numbers []uint64) []originRun {
	var list []originRun
	for ; len(numbers) >= 4; numbers = numbers[4:] {
		list = append(list, originRun{numbers[0], numbers[1], numbers[2], numbers[3]})
	}
	return list
}
