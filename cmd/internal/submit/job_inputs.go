// SPDX-License-Identifier: Apache-2.0

package submit

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// chooseInputs fills in the files that the tasks of spec get from other jobs. A task whose file is missing fails by
// itself; if that is so for all, it is an error.
func chooseInputs(ctx context.Context, c *client.Client, spec *volleyv1.JobSpec, dependencies []*volleyv1.Dependency) error {
	inputs := spec.GetJobInputs()
	if passed := inputs.GetCommon(); len(passed) > 0 {
		inputs.Common = nil
		defer addPassedFiles(inputs, passed)
	}
	for _, in := range inputs.GetSources() {
		source, err := readInputSource(ctx, c, in, dependencies[in.GetDependency()].GetJobId())
		if err != nil {
			return err
		}
		if only := source.results[0]; len(source.results) == 1 {
			in.Chosen = strings.TrimSpace(client.ChildRef(source.job, only.GetIndex()).String() + " " + render.Params(only.GetParams()))
		}
		paired, err := source.pairTasks(spec)
		if err != nil {
			return err
		}
		if paired != nil {
			err = addTaskInputs(inputs, source, paired)
		} else {
			var files []*volleyv1.OutputFile
			files, err = source.commonFiles()
			inputs.Common = append(inputs.Common, files...)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// addPassedFiles adds what earlier steps have written, at the paths that `inputs` has left free.
func addPassedFiles(inputs *volleyv1.JobInputs, passed []*volleyv1.OutputFile) {
	isTaken := map[string]bool{}
	for _, task := range append([]*volleyv1.TaskInputs{{Files: inputs.GetCommon()}}, inputs.GetTasks()...) {
		for _, f := range task.GetFiles() {
			isTaken[f.GetName()] = true
		}
	}
	inputs.Common = append(inputs.Common, slices.DeleteFunc(passed, func(f *volleyv1.OutputFile) bool { return isTaken[f.GetName()] })...)
}

func addTaskInputs(inputs *volleyv1.JobInputs, source *inputSource, paired []*volleyv1.Child) (lastErr error) {
	count := 0
	for i, result := range paired {
		if i == len(inputs.Tasks) {
			inputs.Tasks = append(inputs.Tasks, &volleyv1.TaskInputs{})
		}
		files, err := source.filesOf(result)
		if err != nil {
			inputs.Tasks[i].Error, lastErr = err.Error(), err
		}
		inputs.Tasks[i].Files, count = append(inputs.Tasks[i].Files, files...), count+len(files)
		if count > maxInputFiles {
			return errTooManyInputs
		}
	}
	if count > 0 {
		return nil
	}
	return lastErr
}

// withOutputsDigest adds a field to the parameters of a row that changes with its outputs, since a record is known
// by its fields.
func withOutputsDigest(params string, files []*volleyv1.OutputFile) string {
	h := sha256.New()
	for _, f := range files {
		fmt.Fprintf(h, "%q%x", f.GetName(), f.GetDigest())
	}
	return fmt.Sprintf(`%s,"outputsDigest":"%.8x"}`, params[:len(params)-1], h.Sum(nil))
}
