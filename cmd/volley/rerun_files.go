// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/volley-batch/volley/cmd/internal/source"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// checkChangedFiles warns of the corrections that a rerun would ignore. It returns nil if there are none.
func checkChangedFiles(ctx context.Context, d *volleyv1.JobDetail) *volleyv1.Finding {
	var names []string
	for _, spec := range state.SpecAndSteps(d.GetSpec()) {
		for _, path := range source.FindChangedFiles(ctx, spec) {
			names = append(names, shortenPath(path))
		}
	}
	if names == nil {
		return nil
	}
	id := d.GetJob().GetId()
	text := fmt.Sprintf("%s changed since job %s was submitted, but rerun uses the old files", render.FirstNames(withoutRepeats(names)), id)
	return finding.RerunFilesChanged.NewWithRemedy(id, text, "to use the new ones, "+adviseOnNewCode(id, d.GetSpec()))
}

// adviseOnNewCode says how to run a job with the files as they are now.
func adviseOnNewCode(id string, spec *volleyv1.JobSpec) string {
	name := spec.GetProvenance().GetJobFile()
	file := "FILE"
	if name != "" {
		file = sharding.ShellQuote(shortenPath(filepath.Join(spec.GetSubmitDir(), name)))
	}
	switch {
	case spec.GetFiring() != nil:
		return fmt.Sprintf("type `volley schedule create %s`, and then `volley rerun %s --newest`", file, id)
	case spec.GetOrigin().GetDefinition() != "":
		return "repeat `volley definition register`, and submit the job again"
	case name != "":
		return fmt.Sprintf("type `volley run %s`, with the flags that the job had", file)
	}
	return "repeat the command that started the job"
}

// shortenPath makes an absolute path relative to the current folder, if that is shorter.
func shortenPath(path string) string {
	here, _ := os.Getwd() // else it stays absolute
	if rel, err := filepath.Rel(here, path); err == nil && len(rel) < len(path) {
		return rel
	}
	return path
}
