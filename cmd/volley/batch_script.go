// SPDX-License-Identifier: Apache-2.0

package main

import (
	"strconv"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/cmd/internal/usualwords"
	"github.com/volley-batch/volley/internal/job/batchscript"
	"github.com/volley-batch/volley/internal/job/jobfile"
)

// batchScriptArgs are the words of `volley run SCRIPT ARGS` and `volley submit SCRIPT ARGS`.
type batchScriptArgs struct {
	// isAccepted says that the command takes a script. path is empty if the line names none.
	isAccepted bool
	path       string
	args       []string
	// options are those of sbatch, with their full names.
	options []string
}

func (b *batchScriptArgs) register(cmd *cobra.Command) {
	b.isAccepted = true
	cmd.Flags().StringArrayVar(&b.options, usualwords.SbatchFlag, nil, "an `option` of sbatch")
	cmd.Flags().Lookup(usualwords.SbatchFlag).Hidden = true
}

// completeSource reads the script. Flags that mean what an option of sbatch means become that option, so that the script's
// variables agree with them.
func (b *batchScriptArgs) completeSource(from *jobSource) error {
	switch {
	case from.PassesStdin:
		return usagef("--stdin does not work with a script: give it a file with --input=FILE")
	case from.Accept || (from.Reuse && !from.KeepDone):
		return usagef("a script runs every time: with --keep-done, only the indexes that have failed run again")
	}
	script := &jobfile.Script{Path: b.path, Args: b.args, Options: batchscript.ParseOptions(b.options)}
	if err := script.ReadScriptFile(); err != nil {
		return err
	}
	keys := from.keys
	if count, err := strconv.ParseUint(keys.Array, 10, 32); err == nil && count > 0 {
		keys.Array = "0-" + strconv.FormatUint(count-1, 10)
	}
	for option, value := range map[string]*string{"--job-name": &keys.Name, "--nodes": &keys.Nodes, "--array": &keys.Array} {
		if *value != "" {
			script.Options[option] = *value
			*value = ""
		}
	}
	from.UseScript(script)
	if err := keys.CompleteOptions(&from.Options.Options, nil); err != nil {
		return usagef("%w", err)
	}
	return nil
}
