// SPDX-License-Identifier: Apache-2.0

package download

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/volley-batch/volley/internal/data/delivery"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxReportedPaths bounds each list of a Report in JSON.
const maxReportedPaths = 1000

// Report says what has become of the files that tasks wrote. Its methods accept nil.
type Report struct {
	job string
	// whyNot says why files were not delivered, although nothing is wrong with them.
	whyNot string
	// These paths are absolute. outdated are in the project, and could be taken for results of this job.
	written, unchanged, shared, outdated, setAside []string
	asideDir                                       string
	// sharingJob is the job or step that has the first of shared.
	sharingJob string
	warnings   []*volleyv1.Finding
}

func (r *Report) withoutDelivery(files int, why string) *Report {
	if files == 0 {
		return nil
	}
	r.whyNot = why
	return r
}

func (r *Report) addShared(path, job string) {
	r.shared = append(r.shared, path)
	r.sharingJob = cmp.Or(r.sharingJob, job)
	if _, err := os.Lstat(path); err == nil {
		r.outdated = append(r.outdated, path)
	}
}

// addOutcome returns the first error that another try may mend. The others become warnings.
func (r *Report) addOutcome(req delivery.Request, outcome delivery.Outcome) (failure error) {
	for i, err := range outcome.Errors {
		switch f := req.Files[i]; {
		case outcome.WasThere[i]:
			r.unchanged = append(r.unchanged, f.Path)
		case err == nil:
			r.written = append(r.written, f.Path)
		case errors.Is(err, delivery.ErrSuperseded):
			r.whyNot = err.Error()
		case errors.Is(err, delivery.ErrNoPlace):
			r.warnings = append(r.warnings, finding.OutputNotDelivered.New(f.GetName(), fmt.Sprintf("%s %v", f.GetName(), err), "job", f.Writer))
		case failure == nil:
			failure = fmt.Errorf("copy the output %q: %w", f.GetName(), err)
		}
	}
	r.outdated = slices.Compact(slices.Sorted(slices.Values(slices.Concat(r.outdated, outcome.Outdated))))
	r.setAside = outcome.SetAside
	r.asideDir = outcome.AsideDir
	return failure
}

// Warnings are about the files that have no place in the project.
func (r *Report) Warnings() []*volleyv1.Finding {
	if r == nil {
		return nil
	}
	return r.warnings
}

// IsAsByHand reports whether all files are in the project, and nothing else needs to be said.
func (r *Report) IsAsByHand() bool {
	return r == nil || len(r.whyNot)+len(r.shared)+len(r.setAside) == 0
}

// Lines are for a summary.
func (r *Report) Lines() (lines []string) {
	if r == nil {
		return nil
	}
	current, _ := os.Getwd() // else the paths stay absolute
	add := func(format, dir string, paths []string, more ...any) {
		if len(paths) > 0 {
			lines = append(lines, render.Clean(fmt.Sprintf(format, append([]any{render.FirstNames(relativeTo(dir, paths...))}, more...)...)))
		}
	}
	if r.whyNot != "" {
		lines = append(lines, fmt.Sprintf("outputs: %s; `volley get %s` fetches those of this job", r.whyNot, r.job))
	}
	add("wrote %s", current, r.written)
	add("up to date: %s", current, r.unchanged)
	add("several tasks wrote %s: `volley get %s` fetches each version", current, r.shared, r.sharingJob)
	add("in the project, but not from this run: %s", current, r.outdated)
	add("set aside the earlier %s in %s", r.asideDir, r.setAside, relativeTo(current, r.asideDir)[0])
	return lines
}

// Fields are for the JSON of a job.
func (r *Report) Fields() render.Object {
	if r == nil {
		return nil
	}
	current, _ := os.Getwd() // as above
	var written render.Object
	add := func(name string, paths []string) {
		list := []any{}
		for _, path := range relativeTo(current, paths[:min(len(paths), maxReportedPaths)]...) {
			list = append(list, path)
		}
		written = append(written, render.Field{Name: name, Value: list}, render.Field{Name: name + "Count", Value: uint64(len(paths))})
	}
	add("delivered", slices.Concat(r.written, r.unchanged))
	add("shared", r.shared)
	add("outdated", r.outdated)
	add("setAside", r.setAside)
	return render.Object{{Name: "written", Value: written}}
}

func relativeTo(dir string, paths ...string) (names []string) {
	for _, path := range paths {
		name, _ := filepath.Rel(dir, path)
		names = append(names, cmp.Or(name, path))
	}
	return names
}
