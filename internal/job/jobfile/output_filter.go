// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"cmp"
	"context"
	"strings"

	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/data/delivery"
	"github.com/volley-batch/volley/internal/job/outputpaths"
	"github.com/volley-batch/volley/internal/job/provenance"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// outputFilter knows the files that the job writes, or that `volley get` or a run by hand has left in their
// place. They are no inputs. The zero value knows none.
type outputFilter struct {
	base   string // what the names of outputs are relative to
	claims *outputpaths.Claims
	// globs are absolute, and also match the files of points that the job no longer has.
	globs []string
	// fromJobs are the globs of what tasks get from other jobs.
	fromJobs []string
	// delivered has the files that earlier jobs of this name have put into the project. It may be nil.
	delivered *delivery.Ledger
}

// newOutputFilter checks the outputs of a job whose points or records are known. data may be nil.
func newOutputFilter(ctx context.Context, r *report, spec *volleyv1.JobSpec, root *node, data *mapData, base string) outputFilter {
	f := outputFilter{base: base, fromJobs: jobInputGlobs(spec, base), delivered: readLedger(spec, r.late)}
	f.globs = outputpaths.ListFileFolders(spec)
	if spec.GetOutputs() == nil || r.failed() {
		return f
	}
	var set *dataset.Set
	if data != nil {
		set = data.set
	}
	var err error
	if f.claims, err = outputpaths.Claim(ctx, bindSamples(r, spec, root), set); err != nil {
		at := root.get("outputs")
		if strings.HasPrefix(err.Error(), "outputs.to") {
			at = cmp.Or(at.get("to"), at)
		}
		r.errorf(at, "outputs", "", "%v", err)
		return f
	}
	f.globs = outputGlobs(spec, base, r.late)
	return f
}

// isOutput reports whether a task or record writes exactly this file, or gets it from another job.
func (f outputFilter) isOutput(abs string) bool {
	if f.delivered.IsOutput(abs) {
		return true
	}
	return provenance.Ignores(f.fromJobs, abs) || f.claims != nil && (f.claims.Has(abs) || f.claims.Has(strings.TrimPrefix(abs, f.base+"/")))
}

// looksLikeOutput is for files that nothing names, and that are only found in a folder.
func (f outputFilter) looksLikeOutput(abs string) bool {
	return f.isOutput(abs) || provenance.Ignores(f.globs, abs)
}

// outputGlobs returns outputFilter.globs.
func outputGlobs(spec *volleyv1.JobSpec, base string, late *lateNames) []string {
	return outputpaths.ProjectGlobs(spec, base, func(glob string) string { return late.replaceAll(glob, "*") })
}
