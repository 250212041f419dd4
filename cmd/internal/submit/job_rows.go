// SPDX-License-Identifier: Apache-2.0

package submit

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"strconv"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/data/partrows"
	"github.com/volley-batch/volley/internal/data/rows"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// saveRows writes the rows of each record or task of a job that has succeeded to a file in dir.
func saveRows(ctx context.Context, c *client.Client, id, dir string, withOutputs bool) (path string, _ error) {
	d, err := c.Job(ctx, client.Ref{ID: id})
	if err != nil {
		return "", err
	}
	f, err := os.Create(filepath.Join(dir, "rows"))
	if err != nil {
		return "", err
	}
	defer f.Close()
	job, w, count := d.GetJob(), bufio.NewWriterSize(f, 64<<10), 0
	request := &volleyv1.ListResultsRequest{JobId: id, Records: job.GetRecords() != nil, States: []volleyv1.JobState{volleyv1.JobState_JOB_STATE_SUCCEEDED}}
	if t := partrows.TableOf(id, d.GetSpec(), c.ReadOutput); t != nil && job.GetRecords() != nil {
		request.OnlyOutputs = true
		count, err = writePartRows(ctx, w, t, partrows.SplitRecords(c.Results(ctx, request), false))
	} else {
		results := c.Results(ctx, request)
		if d.GetSpec().GetSpace().GetMap().GetGrow().GetIncremental() && !withOutputs { // outputs are paired with rows by position
			results = withoutLists(results)
		}
		count, err = writeLines(w, results, withOutputs)
	}
	if err != nil {
		return "", err
	}
	after, err := c.Job(ctx, client.Ref{ID: id})
	switch {
	case err != nil:
		return "", err
	case !client.Terminal(job.GetState()) || after.GetJob().GetStoppedAt() != job.GetStoppedAt():
		return "", &client.Error{Kind: client.Refused, Msg: fmt.Sprintf("map.over: job %s (%s) is being run again: repeat this one when it has ended", id, job.GetName())}
	case count == 0 && job.GetSize() > 0 && job.GetRecords().GetDone()+job.GetRecords().GetReused() == 0: // else it had nothing to do, or to say
		return "", &client.Error{Kind: client.Invalid, Msg: fmt.Sprintf("map.over: job %s (%s) has no rows: nothing in it has succeeded", id, job.GetName())}
	}
	return f.Name(), errors.Join(w.Flush(), f.Close())
}

// withoutLists leaves out the rows of an incremental crawl that only say what it fetches next. They change in every
// run, and a later job would pay for them each time.
func withoutLists(results iter.Seq2[*volleyv1.Child, error]) iter.Seq2[*volleyv1.Child, error] {
	return func(yield func(*volleyv1.Child, error) bool) {
		for result, err := range results {
			if rows.IsOnlyList([]byte(result.GetOutput())) {
				continue
			}
			if !yield(result, err) {
				return
			}
		}
	}
}

// writePartRows writes Parquet, which keeps the types and which a map knows by its content.
func writePartRows(ctx context.Context, w *bufio.Writer, t *partrows.Table, listing partrows.Listing) (count int, _ error) {
	info, err := partrows.WriteParquet(ctx, w, t, listing, true)
	return int(info.Rows), err
}

func writeLines(w *bufio.Writer, results iter.Seq2[*volleyv1.Child, error], withOutputs bool) (count int, _ error) {
	for result, err := range results {
		if err != nil {
			return 0, err
		}
		if !isComplete(result) {
			continue
		}
		if result.GetParams() == "" { // else the tasks of an array could not be told apart
			result.Params = `{"task":` + strconv.FormatUint(result.GetIndex(), 10) + "}"
		}
		if withOutputs && result.GetParams() != "{}" {
			result.Params = withOutputsDigest(result.GetParams(), result.GetFiles())
		}
		if _, err := w.Write(appendRow(w.AvailableBuffer(), result)); err != nil {
			return 0, err
		}
		count++
	}
	return count, nil
}

// appendRow appends a line with the parameters of a result and what it has reported, which wins if both have a name.
// Unlike a row of an exported table it does not depend on the other rows, so neither does its identity.
func appendRow(line []byte, result *volleyv1.Child) []byte {
	fields, _ := rows.AppendMembers(nil, result.GetParams())
	reported, _ := rows.AppendMembers(nil, result.GetOutput())
	for _, m := range reported {
		if m.Key != `"metrics"` || m.Value[0] != '{' {
			fields = append(fields, m)
			continue
		}
		metrics, _ := rows.AppendMembers(nil, m.Value)
		for _, metric := range metrics {
			fields = append(fields, rows.Member{Key: `"metrics.` + metric.Key[1:], Value: metric.Value})
		}
	}
	last := make(map[string]int, len(fields))
	for i, m := range fields {
		last[rows.Unquote(m.Key)] = i
	}
	line = append(line, '{')
	separator := ""
	for i, m := range fields {
		if last[rows.Unquote(m.Key)] == i {
			line = append(append(append(append(line, separator...), m.Key...), ':'), m.Value...)
			separator = ","
		}
	}
	return append(line, "}\n"...)
}
