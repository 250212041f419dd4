// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"context"
	"fmt"
	"time"

	"github.com/volley-batch/volley/coordinator/internal/jobresults"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/data/inventory"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// outputPatience is how long a plan waits to learn whether the outputs of a job still exist. It begins no further
// search when it has spent twice that.
const outputPatience = 5 * time.Second

const (
	reasonLostOutputs = "its outputs are lost"
	lostOutputsReason = "the outputs of %d of them are lost"
)

// FindLostFunc returns those of the digests of outputs whose content is certainly gone. An error means that there may be more.
type FindLostFunc func(ctx context.Context, digests [][]byte, patience time.Duration) ([][]byte, error)

// outputChecker finds the results of earlier jobs whose outputs are gone, for one plan. Outputs that cannot be checked
// in time count as stored, so that a store which is away runs nothing again.
type outputChecker struct {
	engine   request.Engine
	blobs    dataset.Blobs
	findLost FindLostFunc
	left     *leftFiles
	// mayBeFused is as in recordMatcher.
	mayBeFused bool
	// table is set if the tasks write the table, whose rows then count like outputs. Those of joinedJob, which does
	// the same work, are newer than this inventory.
	table     *inventory.Inventory
	joinedJob string
	// hasLostRows says that some job's rows were not in the table.
	hasLostRows bool
	// hasRowFiles says that the new job has results.files.
	hasRowFiles bool
	// lacksWritten says that leftFiles has found incomplete results.
	lacksWritten bool

	// isLost has the digests that were searched for. Jobs that reuse results share most of them.
	isLost map[string]bool
	spent  time.Duration
}

// findOwnersOfLost returns the tasks whose results, and the records whose rows, list an output that is gone.
func (c *outputChecker) findOwnersOfLost(ctx context.Context, j *earlierJob) (tasks, records *sharding.Set, err error) {
	tasks = new(sharding.Set)
	if records, err = findLostRows(ctx, c, j); err != nil {
		return nil, nil, err
	}
	c.hasLostRows = c.hasLostRows || !records.Empty()
	if !j.mayHaveFiles && !c.left.now.Spec.GetKeepsWritten() {
		return tasks, records, nil
	}
	if c.spent > 2*outputPatience {
		return tasks, records, nil
	}
	var unknown [][]byte
	hasFiles := false
	collectIn := func(owners *sharding.Set) jobresults.FileVisitor {
		return func(owner uint64, f *volleyv1.OutputFile) {
			hasFiles = true
			switch isLost, ok := c.isLost[string(f.GetDigest())]; {
			case isLost:
				owners.Add(owner)
			case !ok:
				c.isLost[string(f.GetDigest())], unknown = false, append(unknown, f.GetDigest())
			}
		}
	}
	// After an error the rest counts as stored. The state refuses the results of a removed job by itself.
	err = jobresults.EachFileByOwner(ctx, c.engine, c.blobs, j.ID, collectIn(tasks), collectIn(records))
	if err == nil {
		lost := c.searchFor(ctx, unknown)
		if len(lost) > 0 { // rare, so the owners were not kept in memory
			_ = jobresults.EachFileByOwner(ctx, c.engine, c.blobs, j.ID, collectIn(tasks), collectIn(records))
		}
	}
	incomplete, err := c.left.findIncomplete(ctx, j, hasFiles)
	if err != nil {
		return nil, nil, err
	}
	c.lacksWritten = c.lacksWritten || !incomplete.Empty()
	tasks.Union(incomplete)
	switch {
	case tasks.Empty():
	case sharding.TasksAreRanks(j.Spec):
		tasks.AddRange(0, j.Size)
	case c.mayBeFused:
		fused, err := splitFusedTasks(ctx, c.engine, j, tasks, func(uint64) (bool, bool) { return true, true })
		if err != nil {
			return nil, nil, err
		}
		tasks.Union(fused)
	}
	return tasks, records, ctx.Err()
}

// searchFor notes and returns which of the digests are lost.
func (c *outputChecker) searchFor(ctx context.Context, digests [][]byte) [][]byte {
	began := time.Now()
	lost, _ := c.findLost(ctx, digests, outputPatience) // the others count as stored
	c.spent += time.Since(began)
	for _, d := range lost {
		c.isLost[string(d)] = true
	}
	return lost
}

// lostReason is the reason of a plan for what the checker has found, with a number.
func (c *outputChecker) lostReason() string {
	if c.hasLostRows && c.hasRowFiles {
		return lostFilesReason
	}
	if c.hasLostRows {
		return lostRowsReason
	}
	if c.lacksWritten {
		return "the files that %d of them wrote were not kept"
	}
	return lostOutputsReason
}

// takeLostRecords removes the records with lost outputs from done, and their tasks from j.Done. It returns those records.
func (c *outputChecker) takeLostRecords(ctx context.Context, j *earlierJob, layout *sharding.Layout, done *sharding.Bitmap) (*sharding.Bitmap, error) {
	tasks, records, err := c.findOwnersOfLost(ctx, j)
	if err != nil {
		return nil, err
	}
	partly := tasksOfRecords(layout, records)
	if !partly.Empty() { // a shard's own result speaks for all its records
		whole, err := jobresults.TasksWithResult(ctx, c.engine, &j.Progress)
		if err != nil {
			return nil, err
		}
		whole.Intersect(partly)
		tasks.Union(whole)
	}
	lost := jobresults.RecordsOfTasks(layout, tasks)
	records.Intersect(sharding.NewSet(sharding.Run{Count: layout.Records()})) // the map may have grown
	for r := range records.Ranges() {
		lost.Add(r)
	}
	if lost.Len() > 0 {
		lost = jobresults.Intersection(lost, done)
		done.Subtract(lost)
		j.Done.Subtract(tasks)
		j.Done.Subtract(partly)
	}
	return lost, nil
}

// dropLostTasks takes the results with lost outputs out of a plan that reuses tasks as a whole.
func (c *outputChecker) dropLostTasks(ctx context.Context, p *plan, jobs map[uint64]*earlierJob) error {
	lost, hasLost := map[uint64]*sharding.Set{}, false // by job
	for _, r := range p.reuse {
		j := jobs[r.GetFromJob()]
		if lost[j.ID] != nil {
			continue
		}
		tasks, records, err := c.findOwnersOfLost(ctx, j)
		if err != nil {
			return err
		}
		if !records.Empty() {
			layout, err := j.readLayout(ctx, c.blobs)
			if err != nil {
				return err
			}
			tasks.Union(tasksOfRecords(layout, records))
		}
		lost[j.ID], hasLost = tasks, hasLost || !tasks.Empty()
	}
	if !hasLost {
		return nil
	}
	all, reused := p.reuse, p.response.GetReused()
	p.reuse, p.response.Reused = nil, 0
	for _, r := range all {
		for n := range r.GetCount() {
			if lost[r.GetFromJob()].Contains(r.GetFromFirst() + n) {
				p.explain(reasonLostOutputs, r.GetFirst()+n, 1)
			} else {
				p.reuseOne(r.GetFirst()+n, r.GetFromJob(), r.GetFromFirst()+n)
			}
		}
	}
	if dropped := reused - p.response.GetReused(); dropped > 0 {
		p.response.Changed += dropped
		p.response.Reasons = append(p.response.Reasons, fmt.Sprintf(c.lostReason(), dropped))
	}
	return nil
}

// tasksOfRecords returns the tasks that have any of the records.
func tasksOfRecords(layout *sharding.Layout, records *sharding.Set) *sharding.Set {
	tasks := new(sharding.Set)
	if records.Empty() {
		return tasks
	}
	others := sharding.NewSet(sharding.Run{Count: layout.Records()})
	others.Subtract(records)
	for task := range layout.Tasks() {
		for r := range layout.RecordsAt(layout.Positions(task, 1)) {
			if !others.ContainsRange(r.First, r.Count) {
				tasks.Add(task)
			}
		}
	}
	return tasks
}
