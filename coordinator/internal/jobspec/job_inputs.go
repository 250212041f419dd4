// SPDX-License-Identifier: Apache-2.0

package jobspec

import (
	"path/filepath"
	"slices"

	"github.com/volley-batch/volley/coordinator/internal/request"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

const maxJobInputFiles = 100_000

// JobInputFiles returns all files that a job takes from others.
func JobInputFiles(spec *volleyv1.JobSpec) []*volleyv1.OutputFile {
	files := slices.Clip(spec.GetJobInputs().GetCommon())
	for _, task := range spec.GetJobInputs().GetTasks() {
		files = append(files, task.GetFiles()...)
	}
	return files
}

// GivesOnlyFiles reports whether the job takes nothing but outputs from its nth dependency.
func GivesOnlyFiles(spec *volleyv1.JobSpec, n int) bool {
	return !spec.GetDependsOn()[n].GetGivesRecords() &&
		slices.ContainsFunc(spec.GetJobInputs().GetSources(), func(in *volleyv1.JobInput) bool { return in.GetOnlyFiles() && int(in.GetDependency()) == n })
}

// KeyOfGivingJob returns the key that names the dependency with gives_records.
func KeyOfGivingJob(spec *volleyv1.JobSpec) string {
	switch sweep := spec.GetSpace().GetSweep(); {
	case sweep == nil:
		return "map.over"
	case sweep.GetStartPoints() != nil:
		return "sweep.startWith"
	}
	return "sweep.points"
}

// CheckJobInputs checks JobSpec.job_inputs, which is set, of a job with this many tasks.
func CheckJobInputs(spec *volleyv1.JobSpec, size uint64) error {
	inputs := spec.GetJobInputs()
	namesNoJob := func(in *volleyv1.JobInput) bool {
		return int(in.GetDependency()) >= len(spec.GetDependsOn()) || spec.GetDependsOn()[in.GetDependency()].GetJobId() == ""
	}
	switch tasks, files := uint64(len(inputs.GetTasks())), len(JobInputFiles(spec)); {
	case spec.GetWorkdir() != "":
		return request.Invalid("job_inputs cannot be used with workdir")
	case slices.ContainsFunc(inputs.GetSources(), namesNoJob):
		return request.Invalid("job_inputs.sources: each must name a job of depends_on")
	case tasks != 0 && tasks != size:
		return request.Invalid("job_inputs.tasks has %d elements for %d tasks", tasks, size)
	case files > maxJobInputFiles:
		return request.Invalid("inputs: %d files of other jobs, at most %d are allowed", files, maxJobInputFiles)
	}
	common, err := checkInputNames(inputs.GetCommon(), sharding.StartSubdir(spec), nil)
	for _, task := range inputs.GetTasks() {
		if err == nil {
			_, err = checkInputNames(task.GetFiles(), "", common)
		}
	}
	return err
}

// checkInputNames returns the names of files, which must differ from each other and from those that are taken.
func checkInputNames(files []*volleyv1.OutputFile, startSubdir string, taken map[string]bool) (map[string]bool, error) {
	names := map[string]bool{}
	for _, f := range files {
		switch name := f.GetName(); {
		case filepath.IsAbs(name), !filepath.IsLocal(filepath.Join(startSubdir, name)):
			return nil, request.Invalid("inputs: %q is not below the directory of a task", request.Clip(name))
		case names[name] || taken[name]:
			return nil, request.Invalid("inputs: two files would be called %q: tell them apart with `to`, as in \"models/{index}\"", request.Clip(name))
		}
		names[f.GetName()] = true
	}
	return names, nil
}
