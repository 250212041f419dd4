// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"math/bits"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// A warm program without `shard` gets about servedTasks tasks: enough to keep the slots of a few
// machines busy to the end. With Map.has_many_tasks it gets about manyServedTasks, since each of hundreds of processes
// needs many. maxServedRows keeps a task short.
const (
	servedTasks     = 64
	manyServedTasks = 16 << 10
	maxServedRows   = 16 << 10
)

// HasShards reports whether the tasks of a map follow a layout. If not, task i is record i.
func HasShards(m *volleyv1.Map) bool {
	return m.GetServe() && m.GetGrow() == nil || m.GetShard().GetRows() > 1 || m.GetShard().GetBytes() > 0
}

// ShardCutter gives records to tasks, and ends a task when it has the rows or bytes that the map asks for.
// The last task stays open in the builder.
type ShardCutter struct {
	b *sharding.LayoutBuilder
	// A task is full with rows records, or if that is 0 with this many bytes.
	rows, bytes uint64
	// Of the open task.
	openRows, openBytes uint64
	// changes counts the tasks with another number of records than the one before, which had lastRows.
	changes, lastRows uint64
}

// NewShardCutter returns a cutter that will get todo records. b has no open task.
func NewShardCutter(m *volleyv1.Map, todo uint64, b *sharding.LayoutBuilder) *ShardCutter {
	c := &ShardCutter{b: b, rows: m.GetShard().GetRows(), bytes: m.GetShard().GetBytes()}
	switch {
	case c.rows > 0 || c.bytes > 0:
	case m.GetServe():
		tasks := uint64(servedTasks)
		if m.GetHasManyTasks() {
			tasks = manyServedTasks
		}
		c.rows = 1 << (bits.Len64(min(max(todo/tasks, 1), maxServedRows)) - 1)
		if batch := uint64(m.GetBatch()); batch > 0 {
			c.rows = max(c.rows/batch, 1) * batch
		}
	default:
		c.rows = 1
	}
	return c
}

// NeedsSizes reports whether tasks end by bytes, so that AddRun cannot be used.
func (c *ShardCutter) NeedsSizes() bool { return c.rows == 0 }

// Add adds a record. size is as ReadPiece returns it.
func (c *ShardCutter) Add(record uint64, size uint32) {
	c.b.Add(sharding.Run{First: record, Count: 1})
	c.openRows++
	c.openBytes += unpackSize(size)
	if c.openRows == c.rows || c.rows == 0 && c.openBytes >= c.bytes {
		c.endTask()
	}
}

// AddRun adds successive records. NeedsSizes must be false.
func (c *ShardCutter) AddRun(run sharding.Run) {
	for run.Count > 0 {
		n := min(run.Count, c.rows-c.openRows)
		c.b.Add(sharding.Run{First: run.First, Count: n})
		run.First, run.Count = run.First+n, run.Count-n
		if c.openRows += n; c.openRows == c.rows {
			c.endTask()
		}
	}
}

func (c *ShardCutter) endTask() {
	c.b.EndTask()
	if c.openRows != c.lastRows {
		c.changes++
	}
	c.lastRows, c.openRows, c.openBytes = c.openRows, 0, 0
}
