// SPDX-License-Identifier: Apache-2.0

package slurmface

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/job/batchscript"
	"github.com/volley-batch/volley/internal/text/indexlist"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// These have Slurm's words, which scripts look for.
//
//nolint:staticcheck // see above
var (
	errInvalidJobID = errors.New("Invalid job id specified")
	errJobFinished  = errors.New("Job has already finished")
	errJobPending   = errors.New("Job is pending execution")
)

// jobID is an id as a user has typed it.
type jobID struct {
	text string
	// job is the id in Volley.
	job string
	// indexes are nil for the whole job.
	indexes *sharding.Set
	// step is what follows a dot.
	step string
}

// parseJobID reads 17, 17_3, 17_[1-3,7], 17_*, or a task's SLURM_JOB_ID, each perhaps with a step as in 17.batch.
func parseJobID(text string) (jobID, error) {
	invalid := fmt.Errorf("Invalid job id: %s", text) //nolint:staticcheck // Slurm's words
	rest, step, _ := strings.Cut(text, ".")
	number, indexes, hasIndexes := strings.Cut(rest, "_")
	job, err := strconv.ParseUint(number, 10, 64)
	if err != nil {
		return jobID{}, invalid
	}
	id := jobID{text: text, job: strconv.FormatUint(job, 10), step: step}
	if array, index, ok := batchscript.SplitTaskJobID(job); ok && !hasIndexes {
		id.job = strconv.FormatUint(array, 10)
		id.indexes = sharding.NewSet(sharding.Run{First: index, Count: 1})
	}
	if !hasIndexes || indexes == "*" {
		return id, nil
	}
	indexes, _, _ = strings.Cut(strings.Trim(indexes, "[]"), "%")
	count, ranges, err := sharding.ParseIndexes(indexes)
	if err != nil || count > maxArraySize {
		return jobID{}, invalid
	}
	id.indexes = collectIndexes(ranges, count)
	return id, nil
}

// maxArraySize is the first index that has no SLURM_JOB_ID of its own.
const maxArraySize = 10_000_000

func parseJobIDs(texts []string) ([]jobID, error) {
	var ids []jobID
	for _, text := range texts {
		id, err := parseJobID(text)
		if err != nil {
			return nil, err
		}
		ids = append(ids, id)
	}
	return ids, nil
}

// collectIndexes returns the indexes of an array with count tasks.
func collectIndexes(ranges []*volleyv1.IndexRange, count uint64) *sharding.Set {
	indexes := sharding.NewSet()
	if len(ranges) == 0 {
		indexes.AddRange(0, count)
	}
	for _, r := range ranges {
		if r.GetStep() <= 1 {
			indexes.AddRange(r.GetFirst(), r.GetLast()-r.GetFirst()+1)
			continue
		}
		for index := r.GetFirst(); index <= r.GetLast(); index += r.GetStep() {
			indexes.Add(index)
		}
	}
	return indexes
}

// formatIndexes spells indexes as Slurm does, which writes a step only for a long row that has nothing else.
func formatIndexes(indexes *sharding.Set) string {
	first, _ := indexes.Min()
	last, _ := indexes.Max()
	if count := indexes.Len(); count > 5 && last-first > 10 {
		whole := []*volleyv1.IndexRange{{First: first, Last: last, Step: (last - first) / (count - 1)}}
		if collectIndexes(whole, count).Equal(indexes) {
			return indexlist.Format(whole)
		}
	}
	var ranges []*volleyv1.IndexRange
	for run := range indexes.Ranges() {
		ranges = append(ranges, &volleyv1.IndexRange{First: run.First, Last: run.End() - 1})
	}
	return indexlist.Format(ranges)
}

// resolveJobID returns the job or the one task that an id names, or errInvalidJobID.
func resolveJobID(ctx context.Context, c *client.Client, text string) (client.Ref, error) {
	id, err := parseJobID(text)
	if err != nil {
		return client.Ref{}, errInvalidJobID
	}
	j, err := findJob(ctx, c, id)
	if err != nil {
		return client.Ref{}, err
	}
	if id.indexes == nil {
		return client.Ref{ID: id.job}, nil
	}
	indexes := j.selectIndexes(id.indexes)
	if indexes.Len() != 1 {
		return client.Ref{}, errInvalidJobID
	}
	index, _ := indexes.Min()
	return j.refer(index), nil
}
