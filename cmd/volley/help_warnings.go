// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/internal/text/finding"
)

func warningsTopic() *cobra.Command {
	return &cobra.Command{
		Use:   "warnings",
		Short: "How to ignore a warning, or make it an error",
		Long: `Each warning ends with its kind in brackets, and "volley help KIND" explains that kind.

  warnings: {KIND: ignore}       in a job file, hides a kind
  warnings: {KIND: error}        refuses or fails a job that has it
  warnings: error                does so for all kinds but hints
  --set warnings.KIND=ignore     the same on the command line

A job keeps its warnings. "volley show JOB" lists them, also with -o json.`,
	}
}

// printKind is `volley help KIND`.
func printKind(w io.Writer, kind *finding.Kind) {
	fmt.Fprintf(w, "%s (%s)\n\n%s\n", kind.Name, kind.Severity, kind.Meaning)
	if kind.Remedy != "" {
		fmt.Fprintf(w, "Remedy: %s\n", kind.Remedy)
	}
	if !kind.IsOutsideJobs {
		fmt.Fprintf(w, "To hide it, write `warnings: {%s: ignore}` in the job file.\n", kind.Name)
	}
}
