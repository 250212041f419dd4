// SPDX-License-Identifier: Apache-2.0

package flows

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"github.com/volley-batch/volley/coordinator/internal/jobresults"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/data/filelist"
	"github.com/volley-batch/volley/internal/job/flow"
	"github.com/volley-batch/volley/internal/job/provenance"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// maxPassedFiles bounds the files that a step gets from those before it without naming them. All are in its spec.
const maxPassedFiles = 10_000

// writtenFiles has what the succeeded jobs of steps have written, by job and absolute path. It is for one goroutine.
type writtenFiles map[uint64]filelist.Versions

// passToStep gives the spec of a step what the steps before it have written, as if they had all run in one folder.
func (w writtenFiles) passToStep(ctx context.Context, c Config, v *View, spec *volleyv1.JobSpec) error {
	all := filelist.Versions{}
	for _, n := range v.run.Graph.StepsBefore(int(spec.GetStepOf().GetIndex())) {
		job := v.run.State.GetSteps()[n].GetJob()
		if job == 0 || !v.spec.GetFlow().GetSteps()[n].GetSpec().GetKeepsWritten() {
			continue
		}
		ofJob, err := w.readJob(ctx, c, job)
		if err != nil {
			return err
		}
		if v.run.State.GetSteps()[n].GetState() == flow.Succeeded {
			w[job] = ofJob
		}
		all.AddStep(ofJob, n, v.run.Graph.Follows)
	}
	if len(all) == 0 {
		return nil
	}
	passed, withheld := choosePassedFiles(spec, all)
	if len(passed) > 0 {
		spec.JobInputs = &volleyv1.JobInputs{Sources: spec.GetJobInputs().GetSources(), Common: passed}
	}
	if stale := findStaleRead(spec, all, withheld); stale != "" {
		writer := v.run.Graph.Names[all[stale][0].Writer]
		name := all[stale][0].File.GetName()
		finding.AddToSpec(spec, finding.ReadBeforeDelivery.NewWithRemedy(name, fmt.Sprintf("the step does not get the %s that %s has written, but what the project has", name, writer),
			fmt.Sprintf("write `inputs: [{job: %s, files: [FILE]}]`, or give both steps `workdir: .`", writer), "writer", writer))
	}
	return nil
}

func (w writtenFiles) readJob(ctx context.Context, c Config, job uint64) (filelist.Versions, error) {
	if w[job] != nil {
		return w[job], nil
	}
	byTask := map[uint64][]*volleyv1.OutputFile{}
	var ofRecords []*volleyv1.OutputFile
	if err := jobresults.EachFileByOwner(ctx, c.Engine, c.Outputs.Blobs, job,
		func(task uint64, f *volleyv1.OutputFile) { byTask[task] = append(byTask[task], f) },
		func(_ uint64, f *volleyv1.OutputFile) { ofRecords = append(ofRecords, f) }); err != nil {
		return nil, err
	}
	var spec *volleyv1.JobSpec
	versions := filelist.Versions{}
	byRunner := map[uint64][]*volleyv1.OutputFile{job: ofRecords}
	err := request.ViewJobByNumber(ctx, c.Engine, job, func(st *state.State, j *state.Job) {
		spec = j.Spec
		for task, files := range byTask {
			if j.TaskState(st, task) == volleyv1.JobState_JOB_STATE_SUCCEEDED {
				origin, _ := j.RanBy(task)
				runner := cmp.Or(origin.Job, job)
				byRunner[runner] = append(byRunner[runner], files...)
			}
		}
	})
	for runner, files := range byRunner {
		for _, f := range files {
			versions.AddTask(provenance.AbsolutePath(spec, f.GetName()), f, spec, runner)
		}
	}
	return versions, err
}

// choosePassedFiles returns the files that have one version and a place in the step's copy, and the sorted paths of the others.
func choosePassedFiles(spec *volleyv1.JobSpec, all filelist.Versions) (passed []*volleyv1.OutputFile, withheld []string) {
	single, withheld := all.Split()
	if spec.GetWorkdir() != "" || len(single) > maxPassedFiles {
		return nil, slices.Sorted(maps.Keys(all))
	}
	isNoFolder := map[string]bool{}
	for _, in := range spec.GetInputs() {
		isNoFolder[provenance.AbsolutePath(spec, in.GetPath())] = !sharding.IsEmptyDir(in)
	}
	subdir := sharding.StartSubdir(spec)
	for _, path := range single {
		name, _ := filepath.Rel(provenance.AbsolutePath(spec, "."), path) // "" is not local
		hasPlace := filepath.IsLocal(filepath.Join(subdir, name))
		for dir := filepath.Dir(path); hasPlace && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
			hasPlace = !isNoFolder[dir] && all[dir] == nil
		}
		if f := all[path][0].File; hasPlace {
			passed = append(passed, &volleyv1.OutputFile{Name: name, Size: f.GetSize(), Mode: f.GetMode(), Digest: f.GetDigest()})
		} else {
			withheld = append(withheld, path)
		}
	}
	slices.Sort(withheld)
	return passed, withheld
}

// findStaleRead returns a written path that the step reads from the project itself, or "".
func findStaleRead(spec *volleyv1.JobSpec, all filelist.Versions, withheld []string) (stale string) {
	// On the user's machine, the task that reads the records of a map delivers the files first.
	isLocal := len(spec.GetBaseEnv()) > 0 && spec.GetPlacement().GetPool() == ""
	if over := spec.GetSpace().GetMap().GetOver(); over != "" && !isLocal {
		stale = provenance.FindMatch(provenance.AbsolutePath(spec, over), slices.Sorted(maps.Keys(all)))
	}
	for _, in := range spec.GetInputs() {
		if in.GetRole() == volleyv1.InputRole_INPUT_ROLE_EXTRA || sharding.IsEmptyDir(in) {
			continue
		}
		path := provenance.FindMatch(provenance.AbsolutePath(spec, sharding.InputName(in)), withheld)
		if slices.ContainsFunc(all[path], func(v filelist.Version) bool { return !bytes.Equal(v.File.GetDigest(), in.GetDigest()) }) {
			return path
		}
	}
	return stale
}
