// SPDX-License-Identifier: Apache-2.0

package main

import "github.com/volley-batch/volley/cmd/internal/progress"

// nextCommands suggests commands that show more about an ended job.
func nextCommands(r progress.Report) []string {
	var list []string
	switch {
	case r.Job.Array:
		list = []string{"volley results " + r.Job.Id + " -o csv"}
	// There is output only if a process has run.
	case r.Job.GetCounts().GetSucceeded() > 0, len(r.Failures) > 0 && r.Failures[0].ExitCode != nil:
		list = []string{"volley logs " + r.Job.Id}
	}
	if r.Job.GetCounts().GetFailed() > 0 || len(list) == 0 {
		list = append(list, "volley show "+r.Job.Id)
	}
	return list
}
