// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/source"
	"github.com/volley-batch/volley/internal/data/destination"
	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// runGetSource is `volley get --source`.
func runGetSource(ctx context.Context, a *app, s *session, args []string, o getOptions) error {
	switch {
	case len(args) > 1:
		return usagef("--source writes all files of a task: leave out %s", args[1])
	case destination.IsURL(o.to):
		return usagef("--source writes into a folder, not to %s", o.to)
	}
	ref, err := resolveJob(ctx, s, a.err, args[0])
	if err != nil {
		return err
	}
	job, err := s.Job(ctx, client.Ref{ID: ref.ID})
	if err = cmp.Or(err, checkMayRead(job.GetJob())); err != nil {
		return err
	}
	indexes, err := chooseSourceTasks(ctx, s, job, ref, o.best)
	if err != nil {
		return err
	}
	for _, index := range indexes {
		task, err := source.FindTask(ctx, s.Client, job, index)
		if err != nil {
			return err
		}
		dir := cmp.Or(o.to, job.GetJob().GetName()+"-"+ref.ID+"-source")
		if len(indexes) > 1 {
			dir = filepath.Join(dir, strconv.FormatUint(index, 10))
		}
		exported, err := source.Export(ctx, s.Client, task, dir)
		if err != nil {
			return err
		}
		printExport(a, task, exported, dir)
	}
	return nil
}

func chooseSourceTasks(ctx context.Context, s *session, d *volleyv1.JobDetail, ref client.Ref, best uint64) (indexes []uint64, _ error) {
	job := d.GetJob()
	hasOneResult := !job.GetArray() || max(job.GetSize(), job.GetRecords().GetTotal()) == 1
	switch {
	case job.GetFlow():
		return nil, flowNeedsStep("get", d)
	case ref.Child && best > 0:
		return nil, usagef("--best chooses among all results: name the job without an index")
	case ref.Child && job.GetArray():
		return []uint64{ref.Index}, nil
	case ref.Child && !job.GetMultiNode() && ref.Index > 0:
		return nil, &client.Error{Kind: client.NotFound, Msg: fmt.Sprintf("job %s has only one task", ref.ID)}
	case hasOneResult:
		return []uint64{refAt(job, 0).Index}, nil
	case best == 0:
		return nil, usagef("--source is for one result: name it as in %s, or add --best 1", refAt(job, 0))
	}
	for row, err := range s.Results(ctx, &volleyv1.ListResultsRequest{
		JobId: ref.ID, Records: job.GetRecords() != nil, States: []volleyv1.JobState{volleyv1.JobState_JOB_STATE_SUCCEEDED},
		Order: volleyv1.ResultOrder_RESULT_ORDER_METRIC, Limit: best, OnePerScoreGroup: true, LimitPerValue: true,
	}) {
		if err != nil {
			return nil, err
		}
		indexes = append(indexes, row.GetIndex())
	}
	if len(indexes) == 0 {
		return nil, &client.Error{Kind: client.NotFound, Msg: fmt.Sprintf("no result of job %s has a score", ref.ID)}
	}
	return indexes, nil
}

func printExport(a *app, task *source.Task, e *source.Exported, dir string) {
	const maxListed = 10
	a.showWarnings(e.Warnings...)
	a.printf("%s: %s, %s and a job file written to %s\n", task.Name, render.Plural(e.Files, "file"), render.Plural(e.Packages, "package"), render.Clean(dir))
	for i, data := range e.Data {
		if i == maxListed {
			a.printf("and %d more, see `checksums` in the job file\n", len(e.Data)-i)
			break
		}
		place := "it must be at the same path"
		if !filepath.IsAbs(data.Name) {
			place = "copy or link it to " + filepath.Join(dir, e.StartDir, data.Name)
		}
		if data.Checksum != jobfile.UnknownChecksum {
			place += fmt.Sprintf("; its SHA-256 is checked (%.12s…)", data.Checksum)
		}
		a.printf("not copied: %s\n", render.Clean(data.Original+": "+place))
	}
	if e.NeedsConda {
		a.printf("the machine needs conda, mamba or micromamba\n")
	}
	if len(e.Secrets) > 0 {
		a.printf("secrets to set: %s\n", render.Clean(strings.Join(e.Secrets, ", ")))
	}
	a.printf("next: `volley run` in %s repeats it\n", render.Clean(dir))
}
