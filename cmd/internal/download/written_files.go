// SPDX-License-Identifier: Apache-2.0

package download

import (
	"cmp"
	"context"
	"io"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/data/delivery"
	"github.com/volley-batch/volley/internal/data/filelist"
	"github.com/volley-batch/volley/internal/job/flow"
	"github.com/volley-batch/volley/internal/job/provenance"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// writtenFiles are the outputs of a job or flow, by their absolute paths at the time of the submit.
type writtenFiles struct {
	versions filelist.Versions
	// writers are the jobs by filelist.Version.Writer, and roots the folders of which their tasks had a copy.
	writers map[int]*volleyv1.JobDetail
	roots   map[int]string
	// specs are those of the job or of all steps, and inputs has their files by path.
	specs  []*volleyv1.JobSpec
	inputs map[string]*volleyv1.Input
}

func readWrittenFiles(ctx context.Context, c *client.Client, job *volleyv1.JobDetail) (*writtenFiles, error) {
	w := &writtenFiles{versions: filelist.Versions{}, writers: map[int]*volleyv1.JobDetail{}, roots: map[int]string{}, inputs: map[string]*volleyv1.Input{}}
	if !job.GetJob().GetFlow() {
		return w, w.addJob(ctx, c, job, 0, func(_, _ int) bool { return false })
	}
	graph, err := flow.Compile(job.GetSpec().GetFlow())
	if err != nil {
		return nil, err
	}
	run, err := c.Flow(ctx, job.GetJob().GetId())
	for i, step := range run.GetSteps() {
		if step.GetJob() == nil {
			continue
		}
		ofStep, err := c.Job(ctx, client.Ref{ID: step.GetJob().GetId()})
		if err == nil {
			err = w.addJob(ctx, c, ofStep, i, graph.Follows)
		}
		if err != nil {
			return nil, err
		}
	}
	return w, err
}

func (w *writtenFiles) addJob(ctx context.Context, c *client.Client, job *volleyv1.JobDetail, step int, follows func(a, b int) bool) error {
	spec := job.GetSpec()
	if spec.GetWorkdir() != "" {
		return nil
	}
	w.specs = append(w.specs, spec)
	for _, in := range spec.GetInputs() {
		if !in.GetDirectory() {
			w.inputs[provenance.AbsolutePath(spec, sharding.InputName(in))] = in
		}
	}
	if !Delivers(spec) {
		return nil
	}
	ofJob := filelist.Versions{}
	for result, err := range listResultsWithFiles(ctx, c, job, false) {
		if err != nil {
			return err
		}
		ranBy, _ := strconv.ParseUint(cmp.Or(result.GetReusedFrom(), job.GetJob().GetId()), 10, 64) // ids are numbers
		for _, f := range result.GetFiles() {
			if f.GetName() != outcomeOfCall {
				ofJob.AddTask(cmp.Or(f.GetDestination(), provenance.AbsolutePath(spec, f.GetName())), f, spec, ranBy)
			}
		}
	}
	w.writers[step] = job
	w.roots[step] = filepath.Clean(strings.TrimSuffix(provenance.AbsolutePath(spec, "."), sharding.StartSubdir(spec)))
	w.versions.AddStep(ofJob, step, follows)
	return nil
}

// listResultsWithFiles is for a job with keeps_written. Such files belong to its tasks, even if it names others for its records.
func listResultsWithFiles(ctx context.Context, c *client.Client, job *volleyv1.JobDetail, withFailed bool) Results {
	states := []volleyv1.JobState{volleyv1.JobState_JOB_STATE_SUCCEEDED}
	if withFailed || job.GetSpec().GetBatchScript() != nil {
		states = append(states, volleyv1.JobState_JOB_STATE_FAILED)
	}
	var requests []*volleyv1.ListResultsRequest
	if sharding.HasRecordOutputs(job.GetSpec()) {
		requests = append(requests, &volleyv1.ListResultsRequest{JobId: job.GetJob().GetId(), States: states, Records: true})
	}
	requests = append(requests, &volleyv1.ListResultsRequest{JobId: job.GetJob().GetId(), States: states, OnlyWithFiles: true})
	return func(yield func(*volleyv1.Child, error) bool) {
		for _, req := range requests {
			for result, err := range c.Results(ctx, req) {
				if !yield(result, err) || err != nil {
					return
				}
			}
		}
	}
}

func (w *writtenFiles) writerOf(path string) *volleyv1.JobDetail {
	return w.writers[w.versions[path][0].Writer]
}

// describe is for a path with one version.
func (w *writtenFiles) describe(path string, d Delivery, project projectPlace) delivery.File {
	v := w.versions[path][0]
	writer := w.writerOf(path).GetJob()
	source := Source{Job: writer.GetId(), ReadOutput: d.Client.ReadOutput, CopyLocal: d.CopyLocal}
	return delivery.File{
		OutputFile: v.File, Path: project.locate(path), Root: project.locate(w.roots[v.Writer]), Writer: writer.GetName(), Job: writer.GetId(),
		Original: sharding.InputIdentity(w.inputs[path]),
		Write: func(ctx context.Context, where string, beforeRename func() error) error {
			return source.writeFileAt(ctx, v.File, where, io.Discard, beforeRename)
		},
	}
}

// listWatched returns the inputs and watched paths that had files at the submit, and have one of these sorted paths.
func (w *writtenFiles) listWatched(paths []string) (names []string) {
	for _, path := range paths {
		if in := w.inputs[path]; in != nil {
			names = append(names, sharding.InputName(in))
		}
	}
	for _, spec := range w.specs {
		for _, watched := range spec.GetProvenance().GetWatched() {
			if len(watched.GetDigest()) > 0 && provenance.FindMatch(provenance.AbsolutePath(spec, watched.GetPath()), paths) != "" {
				names = append(names, watched.GetPath())
			}
		}
	}
	return names
}
