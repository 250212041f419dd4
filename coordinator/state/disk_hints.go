// SPDX-License-Identifier: Apache-2.0

package state

import (
	"maps"
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// DiskHints has what workers have said of their disks, and what the scheduler makes of it. It is in no entry and no
// snapshot, since each session repeats it, and it may be written where the state is read.
type DiskHints struct {
	// withFillers has the workers that have named some.
	withFillers map[uint32]*Worker
	hasNews     bool
	// Filled is the scheduler's, by job.
	Filled map[uint64]FilledDisk
}

// FilledDisk is a disk, and the job that has filled it or half of its room.
type FilledDisk struct {
	*volleyv1.DiskFiller
	Worker *Worker
	// Since is in Unix milliseconds.
	Since int64
	// IsRunaway: the job has filled a second disk, or its tasks have only failed on this one.
	IsRunaway bool
	// RestFits: the job's remaining tasks are expected to fill no further disk.
	RestFits bool
	// IsPaused: no node with space takes its tasks.
	IsPaused bool
}

// SetRoom notes, until the next Hello, what a worker has reported. now is in Unix milliseconds.
func (d *DiskHints) SetRoom(w *Worker, room *volleyv1.DiskRoom, now int64) {
	w.diskRoom = room
	w.diskRoomAt = now
	if len(room.GetFillers()) == 0 {
		return
	}
	if d.withFillers == nil {
		d.withFillers = map[uint32]*Worker{}
	}
	d.withFillers[w.Num] = w
	d.hasNews = true
}

// TakeNews reports whether a worker has named fillers since the last call.
func (d *DiskHints) TakeNews() bool {
	had := d.hasNews
	d.hasNews = false
	return had
}

// Fillers lists the fillers of ready workers, by worker.
func (d *DiskHints) Fillers() (list []FilledDisk) {
	if len(d.withFillers) == 0 {
		return nil
	}
	maps.DeleteFunc(d.withFillers, func(_ uint32, w *Worker) bool { return len(w.diskRoom.GetFillers()) == 0 || w.Status == NodeGone })
	for _, num := range slices.Sorted(maps.Keys(d.withFillers)) {
		if w := d.withFillers[num]; w.Status == NodeReady {
			for _, f := range w.diskRoom.GetFillers() {
				list = append(list, FilledDisk{DiskFiller: f, Worker: w, Since: w.diskRoomAt - f.GetFullForMs()})
			}
		}
	}
	return list
}

// IsPaused reports whether a job starts no task because it has filled a disk.
func (d *DiskHints) IsPaused(j *Job) bool { return len(d.Filled) > 0 && d.Filled[j.ID].IsPaused }
