// SPDX-License-Identifier: Apache-2.0

package submit

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

const (
	// A call adds ranges until it has recordsPerCall. It waits for them at most for rangeDelay, and one range more.
	recordsPerCall = 1 << 16
	rangeDelay     = 250 * time.Millisecond
	// listingPause leaves the CPUs to the start of the first tasks, whose records last for much longer.
	listingPause = time.Second
	// probePause is the time between two looks at a job whose plan waits for a node.
	probePause = 200 * time.Millisecond
)

// RangeAdder gives a submitted job with UnitPlan.is_open the rest of its source while that is being listed.
type RangeAdder struct {
	Client *client.Client
	Job    *Job
	// HasWork says that the job's first records need tasks.
	HasWork bool
	// OnNote and OnWarnings are told what becomes of the table's rows, before the table changes.
	OnNote     func(line string)
	OnWarnings func(...*volleyv1.Finding)
}

// AddAll returns when the job has all records. After an error, the caller ends the job, which then drops no row.
func (a RangeAdder) AddAll(ctx context.Context) error {
	if err := a.awaitPlan(ctx); err != nil {
		return err
	}
	if a.HasWork {
		if err := clock.Sleep(ctx, listingPause); err != nil {
			return err
		}
	}
	req := &volleyv1.AddUnitsRequest{JobId: a.Job.Response.GetJobId()}
	firstRecord := a.Job.Spec.GetSpace().GetMap().GetData().GetRecords()
	for {
		units, contents, err := a.listRanges(ctx)
		if err != nil {
			return err
		}
		if len(units) == 0 {
			break
		}
		req.Units = units
		req.Receipts, err = a.reuseRows(ctx, units, firstRecord, contents)
		if err != nil {
			return err
		}
		if err := a.Client.AddUnits(ctx, req, toBlobs(contents)); err != nil {
			return err
		}
		req.AddedBefore += uint64(len(units))
		for _, u := range units {
			firstRecord += u.GetRecords()
		}
	}
	if err := a.announceDrops(ctx); err != nil {
		return err
	}
	return a.Client.AddUnits(ctx, &volleyv1.AddUnitsRequest{JobId: req.GetJobId(), AddedBefore: req.GetAddedBefore(), IsLast: true}, nil)
}

// awaitPlan learns from the coordinator which runs of the table count. It may have to ask a node first.
func (a RangeAdder) awaitPlan(ctx context.Context) error {
	for a.Job.ranges != nil || a.Job.Spec.GetDeferred() != nil {
		d, err := a.Client.Job(ctx, client.Ref{ID: a.Job.Response.GetJobId()})
		if err != nil {
			return err
		}
		isPlanned := d.GetSpec().GetDeferred() == nil || client.Terminal(d.GetJob().GetState())
		switch {
		case isPlanned && a.Job.ranges == nil:
			return nil
		case isPlanned:
			return a.Job.ranges.Begin(ctx, d.GetSpec().GetSpace().GetMap().GetData().GetUnits().GetReusedRuns(), a.Job.plannedUnits)
		}
		if err := clock.Sleep(ctx, probePause); err != nil {
			return err
		}
	}
	return nil
}

// listRanges returns those for one call, with their blobs by digest. It returns none after the last.
func (a RangeAdder) listRanges(ctx context.Context) (units []*volleyv1.Unit, contents map[string][]byte, _ error) {
	contents = map[string][]byte{}
	records := uint64(0)
	for began := time.Now(); records == 0 || (records < recordsPerCall && time.Since(began) < rangeDelay); {
		u, err := a.Job.Data.NextRange(ctx)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, nil, &client.Error{Kind: client.Invalid, Msg: err.Error()}
		}
		if err := takeBlobs(u, contents); err != nil {
			return nil, nil, err
		}
		units = append(units, u.Unit)
		records += u.GetRecords()
	}
	return units, contents, nil
}

// takeBlobs closes a range, and adds its blobs to contents.
func takeBlobs(u *dataset.BuiltUnit, contents map[string][]byte) (err error) {
	defer u.Close()
	for _, digest := range dataset.BlobsOfUnit(u.Unit) {
		contents[string(digest)], err = u.ReadBlob(digest)
		if err != nil {
			return err
		}
	}
	return nil
}

func toBlobs(contents map[string][]byte) (blobs []client.Blob) {
	for digest, content := range contents {
		blobs = append(blobs, client.Blob{Digest: []byte(digest), Content: io.NewSectionReader(bytes.NewReader(content), 0, int64(len(content)))})
	}
	return blobs
}

// reuseRows returns AddUnitsRequest.receipts. It gives each unit only as many tasks as its other records need.
func (a RangeAdder) reuseRows(ctx context.Context, units []*volleyv1.Unit, firstRecord uint64, contents map[string][]byte) ([]byte, error) {
	if a.Job.ranges == nil {
		return nil, nil
	}
	done, receipts, err := a.Job.ranges.Match(ctx, units, contents)
	if err != nil {
		return nil, fmt.Errorf("results.to: %w", err)
	}
	for _, u := range units {
		todo := u.GetRecords()
		for run := range done.RangesIn(sharding.Run{First: firstRecord, Count: u.GetRecords()}) {
			todo -= run.Count
		}
		u.RecordsPerTask = min(u.GetRecordsPerTask()*u.GetRecords()/max(todo, 1), u.GetRecords())
		firstRecord += u.GetRecords()
	}
	return receipts, nil
}

// announceDrops says what the plan of a complete listing would have said about the table, and refuses as that would.
func (a RangeAdder) announceDrops(ctx context.Context) error {
	j := a.Job
	if j.ranges == nil {
		return nil
	}
	opened, droppedRows, err := j.ranges.Finish(ctx)
	if err != nil {
		return fmt.Errorf("results.to: %w", err)
	}
	if opened == nil {
		return nil
	}
	found := tableOpener{job: j, reuses: j.Reuses()}.warnOfRows(j.Spec, opened)
	warnings := finding.ApplyRules(j.Spec.GetWarningRules(), found)
	if err := RefuseErrors(warnings); err != nil {
		return err
	}
	a.OnWarnings(warnings...)
	isTold := slices.ContainsFunc(warnings, finding.RowsDropped.Is) || slices.ContainsFunc(warnings, finding.OtherRowsDropped.Is)
	if droppedRows > 0 && !isTold {
		a.OnNote("the source is listed; " + finding.Sentence(DroppedRowsWarning(j, droppedRows)))
	}
	return nil
}
