// SPDX-License-Identifier: Apache-2.0

package jobresults

import (
	"context"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/internal/points"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/data/dataset"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// RecordStates is what has become of the records of one map, by their numbers.
type RecordStates struct {
	// Done includes the records of tasks that have not succeeded. Failed are
	// those that failed by themselves, also if they were skipped.
	Done, Failed *sharding.Bitmap
	// The rows of all done and failed records are in Earlier and then in Chunks.
	// If the job is live, later ones may be there too.
	Earlier []*volleyv1.EarlierRows
	Chunks  []state.RowChunk
}

// CheckRowsStored returns blob.ErrNotFound if rows are lost. A job that reused
// their records could never list its results.
func CheckRowsStored(ctx context.Context, blobs dataset.Blobs, earlier []*volleyv1.EarlierRows, chunks []state.RowChunk) error {
	var digests [][]byte
	for _, e := range earlier {
		digests = append(append(digests, e.GetRenumbering()), e.GetBlobs()...)
	}
	for _, c := range chunks {
		if c.Digest != "" {
			digests = append(digests, []byte(c.Digest))
		}
	}
	for _, digest := range digests {
		f, err := blobs.Open(ctx, digest)
		if err != nil {
			return err
		}
		_ = f.Close() // opened for reading
	}
	return nil
}

// ReadRecordStates reads the progress of a map into j, and returns that of its
// records. A record that ends meanwhile may be missing, but none is done that
// has failed.
func ReadRecordStates(ctx context.Context, eng request.Engine, j *Progress, layout *sharding.Layout, withFailedTasks bool) (*RecordStates, error) {
	s := &RecordStates{Done: sharding.NewBitmap(layout.Records()), Failed: sharding.NewBitmap(layout.Records())}
	add := func(to *sharding.Bitmap, task uint64, offsets []sharding.Run) {
		if task >= layout.Tasks() {
			return // the map has grown meanwhile
		}
		all := layout.Positions(task, 1)
		for _, r := range offsets {
			if r.First < all.Count { // the state does not know the sizes of shards
				addPositions(to, layout, sharding.Run{First: all.First + r.First, Count: min(r.Count, all.Count-r.First)})
			}
		}
	}
	// First, because the state forgets them when their task succeeds.
	if err := ViewEarlierJob(ctx, eng, j.ID, func(job *state.Job) {
		for task := range job.PartlyDone() {
			add(s.Done, task, job.DoneRecords(task))
		}
	}); err != nil {
		return nil, err
	}
	if err := ReadProgress(ctx, eng, []*Progress{j}, withFailedTasks); err != nil {
		return nil, err
	}
	s.Done.Union(RecordsOfTasks(layout, j.Done))
	if err := ViewEarlierJob(ctx, eng, j.ID, func(job *state.Job) {
		for task := range job.WithFailedRecords() {
			add(s.Failed, task, job.FailedRecords(task))
		}
		s.Earlier, s.Chunks = job.EarlierRows(), job.RowChunks()
	}); err != nil {
		return nil, err
	}
	s.Done.Subtract(s.Failed)
	return s, nil
}

// ViewEarlierJob runs f in a view, with a job that an earlier view has found.
func ViewEarlierJob(ctx context.Context, eng request.Engine, id uint64, f func(*state.Job)) error {
	var gone error
	if err := eng.View(ctx, func(st *state.State) {
		if job := st.Job(id); job != nil {
			f(job)
		} else {
			gone = status.Errorf(codes.Aborted, "job %d was removed meanwhile: try again", id)
		}
	}); err != nil {
		return err
	}
	return gone
}

// RecordsOfTasks returns all records of some tasks. It skips those by which the map has outgrown the layout.
func RecordsOfTasks(layout *sharding.Layout, tasks *sharding.Set) *sharding.Bitmap {
	records := sharding.NewBitmap(layout.Records())
	for r := range tasks.Ranges() {
		if r.First < layout.Tasks() {
			addPositions(records, layout, layout.Positions(r.First, min(r.Count, layout.Tasks()-r.First)))
		}
	}
	return records
}

func addPositions(to *sharding.Bitmap, layout *sharding.Layout, positions sharding.Run) {
	for r := range layout.RecordsAt(positions) {
		to.Add(r)
	}
}

func Intersection(a, b *sharding.Bitmap) *sharding.Bitmap {
	both := a.Clone()
	both.Subtract(b.Complement())
	return both
}

// TasksWithResult returns the tasks of a job that reported a result.
func TasksWithResult(ctx context.Context, eng request.Engine, j *Progress) (*sharding.Set, error) {
	tasks := new(sharding.Set)
	var list []state.Reported
	for blocks := range slices.Chunk(j.Blocks, BlocksPerView) {
		if err := ViewEarlierJob(ctx, eng, j.ID, func(job *state.Job) {
			for _, b := range blocks {
				list, _ = job.AppendReported(list[:0], sharding.Run{First: b * BlockSize, Count: min(BlockSize, j.Size-b*BlockSize)}, "")
				for i := range list {
					tasks.Add(list[i].Index)
				}
			}
		}); err != nil {
			return nil, err
		}
	}
	return tasks, nil
}

// AddEarlierRecords adds to a set the records that a map with so many has taken from earlier jobs.
func AddEarlierRecords(ctx context.Context, blobs dataset.Blobs, earlier []*volleyv1.EarlierRows, to *sharding.Bitmap, records uint64) error {
	for _, e := range earlier {
		numbers, err := ReadRenumbering(ctx, blobs, e, records)
		if err != nil {
			return err
		}
		for move := range numbers.Moves() {
			to.Add(move.New())
		}
	}
	return nil
}

// ExtendPoints gives the points of a job what that has gained since its submit. It is called in a view.
func ExtendPoints(p *points.Points, j *state.Job) {
	p.SetAdded(j.AddedRecords())
	p.SetGainedUnits(state.GainedUnits(j), j.Size)
}
