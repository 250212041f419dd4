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
	written, renewed, unchanged, edited, shared, outdated, setAside []string
	asideDir                                                        string
	// sharingJob is the job or step that has the first of shared.
	sharingJob string
	// earlierJob is that of delivery.Outcome.
	earlierJob string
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

// addOutcome returns the first error that another try may mend.
func (r *Report) addOutcome(req delivery.Request, outcome delivery.Outcome) (failure error) {
	for i, f := range req.Files {
		switch outcome.Statuses[i] {
		case delivery.Renewed:
			r.renewed = append(r.renewed, f.Path)
			r.written = append(r.written, f.Path)
		case delivery.Written:
			r.written = append(r.written, f.Path)
		case delivery.Unchanged:
			r.unchanged = append(r.unchanged, f.Path)
		case delivery.Edited:
			r.edited = append(r.edited, f.Path)
		case delivery.Superseded:
			r.whyNot = "a later job has written some of the same files"
		case delivery.Failed:
			if err := outcome.Errors[i]; failure == nil && !errors.Is(err, delivery.ErrNoPlace) {
				failure = fmt.Errorf("copy the output %q: %w", f.GetName(), err)
			}
		}
	}
	r.warnings = outcome.Warnings
	r.earlierJob = outcome.EarlierJob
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

// HasUndelivered reports whether some files can be had only with `volley get`.
func (r *Report) HasUndelivered() bool {
	return r != nil && len(r.whyNot)+len(r.shared) > 0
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
	add("made anew, not continued: %s; `volley get %s --to DIR` fetches what was there", current, r.renewed, r.earlierJob)
	add("edited since, and left alone: %s", current, r.edited)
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
	add("edited", r.edited)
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
