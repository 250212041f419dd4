// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/internal/job/ownfiles"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// inputsOfFiles returns the outputs of other jobs as inputs of a task that starts in startSubdir.
func inputsOfFiles(startSubdir string, files []*volleyv1.OutputFile) (inputs []*volleyv1.Input) {
	for _, f := range files {
		// They may have been private to the user of another slot.
		inputs = append(inputs, &volleyv1.Input{Path: filepath.Join(startSubdir, f.GetName()), Digest: f.GetDigest(), Size: f.GetSize(), Mode: f.GetMode() | 0o444})
	}
	return inputs
}

// replaceInputs returns inputs with more, which take the place of those with the same path.
func replaceInputs(inputs, more []*volleyv1.Input) []*volleyv1.Input {
	if len(more) == 0 {
		return inputs
	}
	replaced := map[string]bool{}
	for _, in := range more {
		replaced[in.GetPath()] = true
	}
	return append(slices.DeleteFunc(slices.Clone(inputs), func(in *volleyv1.Input) bool { return replaced[in.GetPath()] }), more...)
}

// ownInputsOf returns what only this task of a job gets from other jobs, or nil.
func ownInputsOf(spec *volleyv1.JobSpec, index uint64) *volleyv1.TaskInputs {
	if point := spec.GetSweepPoint(); point != nil {
		index = point.GetIndex()
	}
	if tasks := spec.GetJobInputs().GetTasks(); index < uint64(len(tasks)) {
		return tasks[index]
	}
	return nil
}

// explainLostInput replaces the error of a fetch if the input is an environment or an output of another job, and is gone.
func explainLostInput(spec *volleyv1.JobSpec, in *volleyv1.Input, err error) error {
	isLocalJob := len(spec.GetBaseEnv()) > 0 && spec.GetPlacement().GetPool() == ""
	if isLocalJob && errors.Is(err, fs.ErrNotExist) && ownfiles.ListPackages(spec)[in.GetPath()] != nil {
		return fmt.Errorf("the job uses the environment %s in place, and this node does not have it: run the job file again", in.GetExternal())
	}
	isInput := func(f *volleyv1.OutputFile) bool { return bytes.Equal(f.GetDigest(), in.GetDigest()) }
	hasInput := func(t *volleyv1.TaskInputs) bool { return slices.ContainsFunc(t.GetFiles(), isInput) }
	ofJobs := spec.GetJobInputs()
	if status.Code(err) == codes.NotFound && (slices.ContainsFunc(ofJobs.GetCommon(), isInput) || slices.ContainsFunc(ofJobs.GetTasks(), hasInput)) {
		return fmt.Errorf("%q, an output of another job, is lost: run the job that made it again, and then this one", in.GetPath())
	}
	return err
}
