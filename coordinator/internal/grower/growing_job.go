// SPDX-License-Identifier: Apache-2.0

package grower

import (
	"context"
	"time"

	"github.com/volley-batch/volley/coordinator/internal/jobresults"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/data/rows"
	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/text"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// recordsPerEntry keeps an entry within 4 MiB.
	recordsPerEntry = 4 << 20 / rows.MaxAddedRecord
	// The pause after an error doubles from firstPause to longestPause.
	firstPause   = 100 * time.Millisecond
	longestPause = time.Minute
	// While a job has plentyOfTasks ready, its rows gather for gatherTime, since each reading costs a durable entry.
	plentyOfTasks = 256
	gatherTime    = 50 * time.Millisecond
)

// growingJob reads the rows of one job. Its last fields belong to the goroutine of run.
type growingJob struct {
	grower     *Grower
	id         uint64
	spec       *volleyv1.JobSpec
	hasNewRows chan struct{}

	// graph has the rows before cursor; nil: all have to be read.
	graph  *graph
	cursor jobresults.RowCursor
	// size and reruns are those of the job in the state.
	size, reruns uint64
	// hasPlenty: it had plentyOfTasks at the last reading.
	hasPlenty bool
}

// run adds records until ctx ends.
func (j *growingJob) run(ctx context.Context) {
	for backoff := clock.NewBackoff(firstPause, longestPause); ctx.Err() == nil; {
		if err := j.readNewRows(ctx); err != nil {
			j.graph = nil
			// If this fails too, the job or the leadership has ended.
			_ = j.writeEntry(ctx, nil, 0, text.Valid("the search for new records has failed, and is tried again: "+err.Error()))
			_ = backoff.Sleep(ctx)
			continue
		}
		backoff.Reset()
		if j.hasPlenty {
			_ = clock.Sleep(ctx, gatherTime) // the loop ends with ctx
		}
		select {
		case <-j.hasNewRows:
		case <-ctx.Done():
		}
	}
}

// readNewRows adds the records of the rows that have come since its last call.
func (j *growingJob) readNewRows(ctx context.Context) error {
	var (
		awaited bool
		size    uint64
		growth  state.Growth
		earlier []*volleyv1.EarlierRows
		chunks  []state.RowChunk
	)
	err := jobresults.ViewEarlierJob(ctx, j.grower.engine, j.id, func(job *state.Job) {
		awaited, size, growth, earlier, chunks = job.AwaitsRecords(), job.Size, job.Growth(), job.EarlierRows(), job.RowChunks()
		j.hasPlenty = job.Ready() >= plentyOfTasks
	})
	if err != nil || !awaited {
		return err
	}
	if j.graph == nil || size != j.size || growth.Reruns != j.reruns {
		j.size, j.reruns, j.cursor = size, growth.Reruns, jobresults.RowCursor{}
		if err := j.buildGraph(ctx, growth.Records, earlier); err != nil {
			return err
		}
	}
	if err := j.cursor.EachNewRow(ctx, j.grower.blobs, chunks, j.addRow); err != nil {
		return err
	}
	j.graph.releaseKeptRoom()
	found, note := j.graph.found, j.graph.growthNote()
	for j.graph.found = nil; len(found) > recordsPerEntry; found = found[recordsPerEntry:] {
		if err := j.writeEntry(ctx, found[:recordsPerEntry], 0, note); err != nil {
			return err
		}
	}
	return j.writeEntry(ctx, found, growth.RowsVersion, note)
}

// buildGraph makes the graph of the job's records, and of the rows that it has from earlier jobs.
func (j *growingJob) buildGraph(ctx context.Context, added []string, earlier []*volleyv1.EarlierRows) error {
	p, err := j.grower.points.Get(j.id, j.spec)
	if err != nil {
		return err
	}
	defer p.Close()
	if err := p.OpenData(ctx, j.grower.blobs); err != nil {
		return err
	}
	p.SetAdded(added)
	identities, err := p.Records.Identities()
	if err != nil {
		return err
	}
	j.graph = newGraph(j.spec.GetSpace().GetMap(), identities, added)
	return jobresults.EachReusedRow(ctx, j.grower.blobs, earlier, j.size, j.addRow)
}

func (j *growingJob) addRow(e rows.Entry) error {
	j.graph.addRow(e)
	return nil
}

// writeEntry returns when an AddRecords is durable.
func (j *growingJob) writeEntry(ctx context.Context, records []string, readVersion uint64, note string) error {
	op := &journalv1.AddRecords{Job: j.id, Size: j.size, Reruns: j.reruns, Records: records, ReadVersion: readVersion, Note: note}
	result, err := j.grower.engine.Do(ctx, &journalv1.Entry{Op: &journalv1.Entry_AddRecords{AddRecords: op}})
	j.size += result.Count
	return err
}
