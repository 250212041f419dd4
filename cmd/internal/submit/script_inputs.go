// SPDX-License-Identifier: Apache-2.0

package submit

import (
	"context"
	"maps"
	"path/filepath"
	"slices"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/download"
	"github.com/volley-batch/volley/internal/job/provenance"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// getsFilesOfDependencies reports whether passFilesToScript has served a job, or will.
func getsFilesOfDependencies(spec *volleyv1.JobSpec) bool {
	return spec.GetBatchScript() != nil && (spec.GetDeferred() != nil || spec.GetJobInputs() != nil)
}

// passFilesToScript gives a batch script in a copy of the project what its dependencies have written, and what they
// were given, as if all had run in one folder. What has reached the project is taken from there.
func passFilesToScript(ctx context.Context, c *client.Client, spec *volleyv1.JobSpec, dependencies []*volleyv1.Dependency) error {
	byPath := map[string]*volleyv1.OutputFile{}
	for _, dependency := range dependencies {
		job, err := c.Job(ctx, client.Ref{ID: jobOf(dependency)})
		if err != nil {
			return err
		}
		written, err := download.ReadUndelivered(ctx, c, job)
		if err != nil {
			return err
		}
		for _, f := range job.GetSpec().GetJobInputs().GetCommon() {
			if path := provenance.AbsolutePath(job.GetSpec(), f.GetName()); written != nil && byPath[path] == nil {
				byPath[path] = f
			}
		}
		maps.Copy(byPath, written)
	}
	if len(byPath) > maxInputFiles {
		return errTooManyInputs
	}
	var passed []*volleyv1.OutputFile
	for _, path := range slices.Sorted(maps.Keys(byPath)) {
		name, _ := filepath.Rel(provenance.AbsolutePath(spec, "."), path) // "" is not local
		if f := byPath[path]; filepath.IsLocal(filepath.Join(sharding.StartSubdir(spec), name)) {
			passed = append(passed, &volleyv1.OutputFile{Name: name, Size: f.GetSize(), Mode: f.GetMode(), Digest: f.GetDigest()})
		}
	}
	if len(passed) > 0 {
		spec.JobInputs = &volleyv1.JobInputs{Common: passed}
	}
	return nil
}
