// SPDX-License-Identifier: Apache-2.0

package jobresults

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/volley-batch/volley/coordinator/blob"
	"github.com/volley-batch/volley/coordinator/internal/jobspec"
	"github.com/volley-batch/volley/coordinator/internal/points"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/data/filelist"
	"github.com/volley-batch/volley/internal/data/inventory"
	"github.com/volley-batch/volley/internal/data/rows"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

const (
	// listedFileBytes is about the size of one of Child.files.
	listedFileBytes = 100
	// jobsPerView is how many jobs one view looks at.
	jobsPerView = 4096
	// ClockMargin allows for the coarse times of files, and for the clocks of other coordinators.
	ClockMargin = time.Minute
)

// ErrJobRemoved is for a job that was purged while its files were listed.
var ErrJobRemoved = errors.New("the job was removed meanwhile")

// MayHaveFiles reports whether results of a job may list files: its own, or those of a different job that it was
// told to reuse. Parts of a table count until they are published.
func MayHaveFiles(j *state.Job) bool {
	if j.HasUnpublishedParts() || j.Spec.GetResults().GetWrittenByTasks() && !j.TasksEnded() {
		return true
	}
	return j.Spec.GetKeepsWritten() || mayHaveNamedOutputs(j)
}

func mayHaveNamedOutputs(j *state.Job) bool {
	return j.Spec.GetOutputs() != nil || j.KeptDone || len(j.Spec.GetProvenance().GetAcceptedJobs()) > 0
}

// AddOutputFiles adds the digests of the files that the results of all jobs in this coordinator's state list, or
// that jobs take as inputs. It reads those results for that. Files that were stored after unreportedSince may belong
// to results that are still on their way; zero: there are none.
func AddOutputFiles(ctx context.Context, eng request.Engine, blobs dataset.Blobs, named map[string]bool) (unreportedSince time.Time, _ error) {
	seen := map[uint64]bool{}
	for again := true; again; {
		again = false
		var all, withFiles []uint64
		if err := eng.ViewLocal(ctx, func(st *state.State) { all = st.JobIDs() }); err != nil {
			return time.Time{}, err
		}
		for part := range slices.Chunk(all, jobsPerView) {
			if err := eng.ViewLocal(ctx, func(st *state.State) {
				for _, id := range part {
					j := st.Job(id)
					if j == nil {
						continue
					}
					for _, f := range jobspec.JobInputFiles(j.Spec) {
						named[string(f.GetDigest())] = true
					}
					if MayHaveFiles(j) && !seen[id] {
						withFiles = append(withFiles, id)
						if at := time.UnixMilli(j.Created).Add(-ClockMargin); !j.Terminal() && (unreportedSince.IsZero() || at.Before(unreportedSince)) {
							unreportedSince = at
						}
					}
				}
			}); err != nil {
				return time.Time{}, err
			}
		}
		for _, id := range withFiles {
			seen[id] = true
			if err := AddFilesOfJob(ctx, eng, blobs, id, named); errors.Is(err, ErrJobRemoved) {
				again = true // a new job may have reused its results just before
			} else if err != nil {
				return time.Time{}, err
			}
		}
	}
	return unreportedSince, nil
}

// AddFilesOfJob adds the digests of the files that the results and rows of one job list. Those that are lost list none.
func AddFilesOfJob(ctx context.Context, eng request.Engine, blobs dataset.Blobs, job uint64, named map[string]bool) error {
	return EachFileOfJob(ctx, eng, blobs, job, func(f *volleyv1.OutputFile) { named[string(f.GetDigest())] = true })
}

// EachFileOfJob calls use with the files that AddFilesOfJob adds.
func EachFileOfJob(ctx context.Context, eng request.Engine, blobs dataset.Blobs, job uint64, use func(*volleyv1.OutputFile)) error {
	ofAny := func(_ uint64, f *volleyv1.OutputFile) { use(f) }
	if err := EachFileByOwner(ctx, eng, blobs, job, ofAny, ofAny); err != nil {
		return err
	}
	return EachStoredPart(ctx, eng, blobs, job, use)
}

// EachStoredPart calls use with the unpublished parts of a job's table that were stored like outputs. It knows only
// their digests, and may repeat one.
func EachStoredPart(ctx context.Context, eng request.Engine, blobs dataset.Blobs, job uint64, use func(*volleyv1.OutputFile)) error {
	var earlier []*volleyv1.EarlierRows
	var chunks []state.RowChunk
	if err := viewLocalJob(ctx, eng, job, func(j *state.Job) {
		if j.HasUnpublishedParts() {
			earlier, chunks = j.EarlierRows(), j.RowChunks()
		}
	}); err != nil {
		return err
	}
	last := ""
	return ignoreLost(EachReceipt(ctx, blobs, earlier, chunks, sharding.MaxRecords, func(r inventory.ReceiptRun) {
		if r.Digest != "" && r.Digest != last {
			last = r.Digest
			use(&volleyv1.OutputFile{Digest: []byte(last)})
		}
	}))
}

// FileVisitor gets a file with the number of the task or record that has made it.
type FileVisitor func(owner uint64, f *volleyv1.OutputFile)

func (use FileVisitor) visitEntry(e rows.Entry) error {
	if !e.Failed { // an error is any text of the task
		files, _ := filelist.Cut(e.Text)
		for _, f := range files {
			use(e.Record, f)
		}
	}
	return nil
}

// EachFileByOwner is EachFileOfJob for a caller that has to know whose each file is. It leaves out parts of tables.
func EachFileByOwner(ctx context.Context, eng request.Engine, blobs dataset.Blobs, job uint64, ofTask, ofRecord FileVisitor) error {
	if err := eachTaskResult(ctx, eng, blobs, job, ofTask.visitEntry); err != nil {
		return err
	}
	var earlier []*volleyv1.EarlierRows
	var chunks []state.RowChunk
	if err := viewLocalJob(ctx, eng, job, func(j *state.Job) {
		if j.Spec.GetKeepsWritten() && !mayHaveNamedOutputs(j) {
			return // its rows list none, and may be gigabytes
		}
		if points.DataOf(j.Spec) != nil && !j.Spec.GetResults().GetWrittenByTasks() { // receipts list no outputs
			earlier, chunks = j.EarlierRows(), j.RowChunks()
		}
	}); err != nil {
		return err
	}
	for _, e := range earlier {
		numbers, err := ReadRenumbering(ctx, blobs, e, sharding.MaxRecords)
		if err == nil {
			err = EachEarlierRow(ctx, blobs, e, numbers, ofRecord.visitEntry)
		}
		if ignoreLost(err) != nil {
			return err
		}
	}
	return ignoreLost(EachRow(ctx, blobs, chunks, ofRecord.visitEntry))
}

// eachTaskResult calls f with the index and the result of each task that has one.
func eachTaskResult(ctx context.Context, eng request.Engine, blobs dataset.Blobs, job uint64, f func(rows.Entry) error) error {
	stored := &OutputReader{blobs: blobs}
	defer stored.Close()
	var list []state.Reported
	for next, size := uint64(0), uint64(1); next < size; {
		if err := viewLocalJob(ctx, eng, job, func(j *state.Job) {
			size = j.Size
			list, next = j.AppendReported(list[:0], sharding.Run{First: next, Count: size - next}, "")
		}); err != nil {
			return err
		}
		for _, r := range list {
			var err error
			if r.Stored.Length > 0 {
				r.Output, err = stored.Read(ctx, r.Stored)
			}
			if err == nil {
				err = f(rows.Entry{Record: r.Index, Text: r.Output})
			}
			if ignoreLost(err) != nil {
				return err
			}
		}
	}
	return nil
}

func viewLocalJob(ctx context.Context, eng request.Engine, id uint64, f func(*state.Job)) error {
	removed := ErrJobRemoved
	if err := eng.ViewLocal(ctx, func(st *state.State) {
		if j := st.Job(id); j != nil {
			removed = nil
			f(j)
		}
	}); err != nil {
		return err
	}
	return removed
}

func ignoreLost(err error) error {
	if errors.Is(err, blob.ErrNotFound) {
		return nil
	}
	return err
}
