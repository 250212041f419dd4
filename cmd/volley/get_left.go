// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strconv"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/download"
	"github.com/volley-batch/volley/cmd/internal/taskshell"
	"github.com/volley-batch/volley/internal/data/destination"
	"github.com/volley-batch/volley/internal/job/provenance"
	"github.com/volley-batch/volley/internal/job/score"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// getLeftFiles is `volley get` for the files that tasks have left in their directories. noOutputs is the error if there
// are none, and nil with --left. Where they stand in for missing outputs, they replace no file and the command fails,
// because a script would take half a file for a result.
func getLeftFiles(ctx context.Context, a *app, s *session, selection download.Selection, o getOptions, noOutputs error) error {
	job, spec := selection.Job.GetJob(), selection.Job.GetSpec()
	switch {
	case job.GetReadOnly():
		return cmp.Or(noOutputs, refusedf("only %s may fetch what the tasks of job %s have left", render.Clean(job.GetUser()), job.GetId()))
	case spec.GetWorkdir() != "":
		return cmp.Or(noOutputs, usagef("the tasks of job %s have no directories of their own: see %s", job.GetId(), render.Clean(spec.GetWorkdir())))
	}
	ids, err := selectTasksWithFiles(ctx, a, s, selection, o)
	if err != nil {
		return cmp.Or(noOutputs, err)
	}
	isOneTask := selection.Index != nil || o.best == 1 || job.GetSize() == 1 && !job.GetArray()
	folder := cmp.Or(o.to, job.GetName()+"-"+job.GetId())
	if isOneTask {
		folder = cmp.Or(o.to, ".")
	}
	query := &volleyv1.LeftFilesQuery{ListOnly: o.list, StartSubdir: sharding.StartSubdir(spec)}
	for _, name := range selection.Names {
		query.Names = append(query.Names, path.Clean(name))
	}
	found, unmatched := map[string]*volleyv1.Child{}, slices.Clone(query.Names)
	reader := taskshell.FileReader{Client: s.Client, Query: query, RouteTo: func(p *volleyv1.TaskPlace) *taskshell.Route { return routeToTask(a, spec, p) }}
	lacksOutputs := noOutputs != nil && spec.GetOutputs() != nil
	var clash error // the other files are still fetched
	reader.OnFile = func(task *volleyv1.Child, f *volleyv1.OutputFile, content io.Reader) error {
		f.Destination = destination.Join(folder, path.Join(strconv.FormatUint(task.GetIndex(), 10), f.Name))
		if isOneTask {
			f.Destination = destination.Join(folder, f.Name)
		}
		row := &volleyv1.Child{Index: task.GetIndex(), State: task.GetState(), Params: task.GetParams(), Metric: task.Metric, Files: []*volleyv1.OutputFile{f}}
		if !o.list {
			isWritten, err := saveLeftFile(ctx, f, content, o.to != "" && !lacksOutputs)
			if err != nil {
				return err
			}
			if !isWritten {
				clash = cmp.Or(clash, checkReplacesNothing(ctx, download.Source{}, []*volleyv1.Child{row}, folder))
			}
		}
		found[f.Destination] = row
		unmatched = slices.DeleteFunc(unmatched, func(name string) bool { return provenance.Ignores([]string{name}, f.Name) })
		return nil
	}
	const tasksAtOnce = 1000 // their names are one argument of a program
	for part := range slices.Chunk(ids, tasksAtOnce) {
		err = cmp.Or(err, reader.ReadTasks(ctx, part))
	}
	switch {
	case err != nil && (len(found) == 0 || lacksOutputs):
		return errors.Join(noOutputs, err)
	case clash != nil && lacksOutputs:
		return fmt.Errorf("%w\nwhat tasks have left replaces your files only with --left and --to", noOutputs)
	case err != nil || clash != nil:
		return errors.Join(clash, err)
	case len(found) == 0:
		return cmp.Or[error](noOutputs, &client.Error{Kind: client.NotFound, Msg: "the tasks have left no such files, or their nodes no longer have them"})
	case len(unmatched) > 0:
		return &client.Error{Kind: client.NotFound, Msg: fmt.Sprintf("no file that tasks have left matches %q; outputs are fetched apart from those", unmatched[0])}
	}
	if err := printLeftFiles(a, slices.Collect(maps.Values(found)), folder, o); err != nil || !lacksOutputs {
		return err
	}
	return &client.Error{Kind: client.NotFound, Msg: "these files are not outputs of the job, so the exit status is 4; with --left it is 0"}
}

// selectTasksWithFiles returns the ids of the selected tasks that have ended. With --left, a task that is named may still run.
func selectTasksWithFiles(ctx context.Context, a *app, s *session, selection download.Selection, o getOptions) (ids []string, _ error) {
	job := selection.Job.GetJob()
	if selection.Index != nil || job.GetSize() == 1 && o.best == 0 && o.where == "" {
		ref := client.ChildRef(job, *cmp.Or(selection.Index, new(refAt(job, 0).Index)))
		d, err := s.Job(ctx, ref)
		isBeyond := sharding.PositionFrom(job.GetArrayIndexes(), ref.Index) >= job.GetSize()
		isTooEarly := !o.left && !client.Terminal(d.GetChild().GetState())
		if err != nil || isBeyond || isTooEarly {
			return nil, err
		}
		return []string{ref.String()}, nil
	}
	req := &volleyv1.ListResultsRequest{JobId: job.GetId(), States: []volleyv1.JobState{volleyv1.JobState_JOB_STATE_SUCCEEDED, volleyv1.JobState_JOB_STATE_FAILED}}
	if o.best > 0 {
		req.Order, req.States, req.OnePerScoreGroup = volleyv1.ResultOrder_RESULT_ORDER_METRIC, req.States[:1], o.where == ""
	}
	req.WithScoreStep = o.where != ""
	if o.where == "" {
		req.Limit = o.best
		req.LimitPerValue = true
	}
	rows := s.Results(ctx, req)
	ranks := score.NewRankCounter(job.GetMetric())
	if o.where != "" {
		rows = resultsWhere(a, &volleyv1.JobDetail{Job: job}, rows, o.where)
	}
	for row, err := range rows {
		if err != nil {
			return ids, err
		}
		if rank := ranks.Next(row); o.best == 0 || rank <= o.best {
			ids = append(ids, client.ChildRef(job, row.GetIndex()).String())
		}
	}
	return ids, nil
}

// saveLeftFile sets the digest of f, also if it leaves an existing file alone.
func saveLeftFile(ctx context.Context, f *volleyv1.OutputFile, content io.Reader, mayReplace bool) (isWritten bool, _ error) {
	write := func(w io.Writer) error {
		hash := sha256.New()
		_, err := io.Copy(io.MultiWriter(w, hash), content)
		f.Digest = hash.Sum(nil)
		return err
	}
	if _, err := os.Lstat(f.Destination); err == nil && !mayReplace {
		return false, write(io.Discard)
	}
	return true, destination.Write(ctx, f.Destination, destination.Options{Mode: fs.FileMode(f.Mode)}, write)
}

func printLeftFiles(a *app, rows []*volleyv1.Child, folder string, o getOptions) error {
	slices.SortFunc(rows, func(x, y *volleyv1.Child) int {
		return cmp.Or(cmp.Compare(x.Index, y.Index), cmp.Compare(x.Files[0].Name, y.Files[0].Name))
	})
	if slices.ContainsFunc(rows, func(c *volleyv1.Child) bool { return c.State != volleyv1.JobState_JOB_STATE_SUCCEEDED }) {
		a.showWarnings(finding.LeftFilesIncomplete.New("", "these include files of a task that has not succeeded, which may be incomplete"))
	}
	if format, _ := a.format(); o.list || format != render.FormatTable { // runGet has checked it
		return printList(a, format, "files", outputListing(!o.list), render.Slice(rows))
	}
	var size int64
	for _, row := range rows {
		size += row.Files[0].Size
	}
	a.printf("copied %s (%s) from the tasks' directories to %s\n", render.Plural(len(rows), "file"), render.Bytes(size), render.Clean(folder))
	return nil
}
