// SPDX-License-Identifier: Apache-2.0

package jobresults

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc"

	"github.com/volley-batch/volley/coordinator/internal/points"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/data/rows"
	"github.com/volley-batch/volley/internal/sys/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// The pause between two rounds of a follower grows with the job, since a round reads the states of all started tasks.
// It is short while results flow and rounds are cheap, so that little is left to send when the job ends.
const (
	minFollowPause      = 15 * time.Millisecond
	maxFollowPause      = 100 * time.Millisecond
	followPausePerBlock = 500 * time.Microsecond
)

// follower sends each task or record of a job once, when it has succeeded. It reads each row of a map once.
type follower struct {
	outputs *OutputStore
	job     uint64
	points  *points.Points
	req     *volleyv1.ListResultsRequest
	stream  grpc.ServerStreamingServer[volleyv1.ListResultsResponse]

	sent sharding.Set // tasks or records
	// hasReadEarlier is about the rows of earlier jobs, and cursor about those of this one.
	hasReadEarlier bool
	cursor         RowCursor
	// early has the rows that were read before their record or its task had succeeded.
	early map[uint64][]byte
}

// Follow answers a ListResults with `follow`. For records, p must have the data set open.
func Follow(outputs *OutputStore, job uint64, p *points.Points, req *volleyv1.ListResultsRequest, stream grpc.ServerStreamingServer[volleyv1.ListResultsResponse]) error {
	f := &follower{outputs: outputs, job: job, points: p, req: req, stream: stream, early: map[uint64][]byte{}}
	sendNew := f.sendNewTasks
	if req.GetRecords() {
		sendNew = f.sendNewRecords
	}
	ctx := stream.Context()
	var before, counts [2]uint64
	var pause time.Duration
	for first := true; ; first = false {
		progress, ended := &Progress{ID: job, Spec: p.Spec}, false
		err := request.ViewJobByNumber(ctx, outputs.engine, job, func(_ *state.State, j *state.Job) {
			progress.Size, progress.Blocks, ended = j.Size, j.Blocks(), j.Terminal() || j.TasksEnded()
			ExtendPoints(p, j)
			before, counts = counts, [2]uint64{j.Counts().GetSucceeded(), j.RecordCounts().GetDone()}
		})
		if err == nil && (first || ended || counts != before) {
			began := time.Now()
			err = sendNew(ctx, progress, ended)
			pause = time.Since(began)
		}
		pause = min(pause+minFollowPause, maxFollowPause)
		if err != nil || ended {
			return err
		}
		if err := stream.Send(&volleyv1.ListResultsResponse{CaughtUp: true}); err != nil {
			return err
		}
		if err := clock.Sleep(ctx, pause+time.Duration(len(progress.Blocks))*followPausePerBlock); err != nil {
			return err
		}
	}
}

func (f *follower) sendNewTasks(ctx context.Context, progress *Progress, _ bool) error {
	if err := ReadProgress(ctx, f.outputs.engine, []*Progress{progress}, false); err != nil {
		return err
	}
	fresh := progress.Done
	fresh.Subtract(&f.sent)
	f.sent.Union(fresh)
	for !fresh.Empty() {
		var batch []*volleyv1.Child
		var stored StoredOutputs
		if err := request.ViewJobByNumber(ctx, f.outputs.engine, f.job, func(st *state.State, j *state.Job) {
			size := 0
			for index := range fresh.All() {
				task := st.Task(j, index)
				batch, size = append(batch, task), size+len(task.GetOutput())+stored.Add(j, task)
				if len(batch) == RowBatch || size >= RowBytes {
					break
				}
			}
		}); err != nil {
			return err
		}
		fresh.PopFront(uint64(len(batch)))
		if err := f.outputs.fillAndCheck(ctx, stored); err != nil {
			return err
		}
		for _, task := range batch {
			task.Params = f.points.ParamsOf(task)
		}
		if err := SendRows(f.stream, batch, 0); err != nil {
			return err
		}
	}
	return nil
}

func (f *follower) sendNewRecords(ctx context.Context, progress *Progress, ended bool) (err error) {
	layout := f.points.Set.Layout()
	l := &recordLister{engine: f.outputs.engine, outputs: f.outputs, job: f.job, points: f.points, entries: rows.NewSorter(rows.SorterMemory)}
	defer l.entries.Close()
	l.req = f.req
	l.findPositions()
	l.order = dataset.NewPlainOrder(layout.Records())
	if ended && f.sent.Empty() { // otherwise a further unit could change the indexes that were sent
		l.order, err = dataset.ReadSourceOrder(ctx, f.points.Set)
		if err != nil {
			return err
		}
	}
	if l.states, err = ReadRecordStates(ctx, l.engine, progress, layout, false); err != nil {
		return err
	}
	fresh := l.states.Done.Clone()
	if !ended && !dataset.HasShards(f.points.Spec.GetSpace().GetMap()) { // the task's result is part of the row
		fresh = Intersection(fresh, RecordsOfTasks(layout, progress.Done))
	}
	for run := range f.sent.Ranges() {
		fresh.Remove(run)
	}
	if err := f.readNewRows(ctx, l, fresh); err != nil {
		return fmt.Errorf("read the rows of job %d: %w", f.job, err)
	}
	var sent sharding.Set
	for run := range fresh.Runs() {
		sent.AddRange(run.First, run.Count)
	}
	f.sent.Union(&sent)
	return l.eachBatch(ctx, fresh, func(batch []*volleyv1.Child) error {
		if !f.req.GetOnlyOutputs() {
			if err := l.addFields(batch); err != nil {
				return err
			}
		}
		return SendRows(f.stream, l.withIndexes(batch), 0)
	})
}

// readNewRows gives l the rows of the fresh records.
func (f *follower) readNewRows(ctx context.Context, l *recordLister, fresh *sharding.Bitmap) error {
	add := func(e rows.Entry) error {
		switch {
		case e.Failed || f.sent.Contains(e.Record):
		case e.Record < f.points.Set.Records() && fresh.Contains(e.Record):
			return l.addEntry(e)
		default:
			f.early[e.Record] = bytes.Clone(e.Text)
		}
		return nil
	}
	early := f.early
	f.early = map[uint64][]byte{}
	for record, text := range early {
		if err := add(rows.Entry{Record: record, Text: text}); err != nil {
			return err
		}
	}
	if !f.hasReadEarlier {
		f.hasReadEarlier = true
		if err := EachReusedRow(ctx, f.outputs.Blobs, l.states.Earlier, f.points.Set.Records(), add); err != nil {
			return err
		}
	}
	return f.cursor.EachNewRow(ctx, f.outputs.Blobs, l.states.Chunks, add)
}
