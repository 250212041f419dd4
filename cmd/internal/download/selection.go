// SPDX-License-Identifier: Apache-2.0

package download

import (
	"context"
	"fmt"
	"iter"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/data/destination"
	"github.com/volley-batch/volley/internal/job/provenance"
	"github.com/volley-batch/volley/internal/job/score"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// Results are tasks or records. An error is the last element.
type Results = iter.Seq2[*volleyv1.Child, error]

// Selection says which outputs of a job are wanted, and where.
type Selection struct {
	Job *volleyv1.JobDetail
	// Index is that of one task, rank or record; nil: all.
	Index *uint64
	// Best limits it to the best results by the job's metric, for each value of its `per`; 0: no limit.
	Best uint64
	// Where narrows the results before Best does; nil: all count.
	Where func(Results) Results
	// Names are files, folders and globs, each of which must match; empty: all files.
	Names []string
	// Folder gets the files of one result, or a folder for each index if there may be several. Empty: the job's `to`.
	Folder string
	// Relocate changes the destinations that come from `to`. It may be nil.
	Relocate func(destination string) string
	// OnClash is told of two different files with one destination, which the submit could not foresee. The first gets it.
	OnClash func(destination string, first, second uint64)
}

// IsOneResult reports whether the selection can have only one result, whatever the job's size. The ranks of a job
// count as one.
func (s Selection) IsOneResult() bool {
	isTheBest := s.Best == 1 && !score.IsPerValue(s.Job.GetJob().GetMetric())
	return s.Index != nil || isTheBest || !s.Job.GetJob().GetArray()
}

// takesFailed reports whether one task is asked for by name. A task that has failed for a finding has kept its files.
func (s Selection) takesFailed() bool {
	isOneTask := s.Index != nil || !s.Job.GetJob().GetArray()
	return isOneTask && s.Folder != "" && s.Job.GetSpec().GetSpace().GetMap() == nil
}

// firstWriter is the result whose file goes to a destination.
type firstWriter struct {
	index  uint64
	digest string
}

// List returns the results that have selected files. They have only those, each with its Destination.
func (s Selection) List(ctx context.Context, c *client.Client) (results []*volleyv1.Child, _ error) {
	req := &volleyv1.ListResultsRequest{
		JobId: s.Job.GetJob().GetId(), Records: sharding.HasRecordOutputs(s.Job.GetSpec()), States: []volleyv1.JobState{volleyv1.JobState_JOB_STATE_SUCCEEDED},
	}
	if s.takesFailed() {
		req.States = append(req.States, volleyv1.JobState_JOB_STATE_FAILED)
	}
	if s.Best > 0 {
		req.Order = volleyv1.ResultOrder_RESULT_ORDER_METRIC
		req.OnePerScoreGroup = s.Where == nil
		req.LimitPerValue = true
	}
	if s.Where == nil {
		req.Limit = s.Best
	}
	req.WithScoreStep = s.Where != nil
	matched := make([]bool, len(s.Names))
	taken := map[string]firstWriter{} // by destination
	rows := c.Results(ctx, req)
	if s.Job.GetSpec().GetKeepsWritten() && s.Best == 0 && s.Where == nil {
		rows = listResultsWithFiles(ctx, c, s.Job, s.takesFailed())
	}
	ranks := score.NewRankCounter(s.Job.GetJob().GetMetric())
	if s.Where != nil {
		rows = s.Where(rows)
	}
	var lastGroup *volleyv1.ScoreGroup
	for row, err := range rows {
		if err != nil {
			return nil, err
		}
		if s.Index != nil && row.GetIndex() < *s.Index {
			continue
		}
		if s.Best > 0 && lastGroup != nil && lastGroup.GetFirst() == row.GetScoreGroup().GetFirst() {
			continue // a group has one place in the ranking
		}
		lastGroup = row.GetScoreGroup()
		if s.Index != nil && row.GetIndex() > *s.Index {
			if s.Job.GetSpec().GetKeepsWritten() {
				continue // its tasks may follow its records
			}
			break
		}
		if rank := ranks.Next(row); s.Best > 0 && rank > s.Best {
			continue
		}
		result := &volleyv1.Child{Index: row.GetIndex(), Params: row.GetParams(), Metric: row.Metric, ScoreGroup: row.ScoreGroup}
		for _, f := range row.GetFiles() {
			if f.Destination, err = s.destinationOf(row.GetIndex(), f); err != nil {
				return nil, err
			}
			isSelected := s.markMatches(f.GetName(), matched)
			switch other, isTaken := taken[f.Destination]; {
			case !isSelected || f.Destination == "":
			case !isTaken:
				result.Files = append(result.Files, f)
				taken[f.Destination] = firstWriter{row.GetIndex(), string(f.GetDigest())}
			case other.digest == string(f.GetDigest()):
			case !s.IsOneResult() && other.index != row.GetIndex(): // else they are ranks, and the first counts
				s.OnClash(f.Destination, other.index, row.GetIndex())
			}
		}
		if len(result.Files) > 0 {
			results = append(results, result)
		}
	}
	if i := slices.Index(matched, false); i >= 0 {
		return nil, &client.Error{Kind: client.NotFound, Msg: fmt.Sprintf("no output matches %q: `volley get %s --list` names them", s.Names[i], req.JobId)}
	}
	return results, nil
}

// markMatches notes which of Names match a file, and reports whether it is selected.
func (s Selection) markMatches(file string, matched []bool) bool {
	isSelected := len(s.Names) == 0
	for i, name := range s.Names {
		if provenance.Ignores([]string{sharding.CleanGlob(name)}, file) {
			isSelected, matched[i] = true, true
		}
	}
	return isSelected
}

func (s Selection) destinationOf(index uint64, f *volleyv1.OutputFile) (string, error) {
	name := f.GetName()
	for s.Job.GetSpec().GetKeepsWritten() && strings.HasPrefix(name, "../") { // it stays in the folder that was asked for
		name = name[len("../"):]
	}
	switch {
	case !filepath.IsLocal(name):
		return "", fmt.Errorf("the output %q has no valid name", f.GetName())
	case s.Folder == "" && s.Relocate != nil:
		return s.Relocate(f.GetDestination()), nil
	case s.Folder == "":
		return f.GetDestination(), nil
	case s.IsOneResult():
		return destination.Join(s.Folder, name), nil
	}
	return destination.Join(s.Folder, path.Join(strconv.FormatUint(index, 10), name)), nil
}
