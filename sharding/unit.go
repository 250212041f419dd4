// SPDX-License-Identifier: Apache-2.0

package sharding

import volleyv1 "github.com/volley-batch/volley/proto/volley/v1"

// MaxRecordsInUnits bounds the records of a map with DataSet.units. The coordinator needs a few bits for each.
const MaxRecordsInUnits = 1 << 30

// TasksOfUnit returns how many tasks a unit has that a job has gained. u is nil for a shard that is still unread.
func TasksOfUnit(u *volleyv1.Unit) uint64 {
	if u.GetRecordsPerTask() == 0 || u.GetRecords() == 0 {
		return 1
	}
	return (u.GetRecords()-1)/u.GetRecordsPerTask() + 1
}

// RecordsOfGainedTask returns the records of one task of a unit that a job has gained.
func RecordsOfGainedTask(u *volleyv1.Unit, task uint64) Run {
	if u.GetRecordsPerTask() == 0 {
		return Run{First: u.GetFirstRecord(), Count: u.GetRecords()}
	}
	skipped := min((task-u.GetFirstTask())*u.GetRecordsPerTask(), u.GetRecords())
	return Run{First: u.GetFirstRecord() + skipped, Count: min(u.GetRecordsPerTask(), u.GetRecords()-skipped)}
}
