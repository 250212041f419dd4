// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"

	"github.com/spf13/cobra"
)

func newCheckpointForkCommand(a *app) *cobra.Command {
	var o submitOptions
	var number uint64
	c := &cobra.Command{
		Use:   "fork JOB[:INDEX] FILE",
		Short: "Submit a job that starts from another job's checkpoint",
		Long: `Submit the job in FILE, with a checkpoint of another job in each task's checkpoint
directory: for example, to continue a sweep from one trained model. Without INDEX,
each point of a sweep starts from the checkpoint of the same point, and each task
of an array of the same size from the checkpoint with its own index.

This is volley submit --set checkpoint.from=JOB:INDEX; volley run takes that too.`,
		Example:           "  volley checkpoint fork 3:17 tune.yaml\n  volley checkpoint fork base tune.yaml --number 4",
		Args:              cobra.ExactArgs(2),
		ValidArgsFunction: completeTask(a, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			from := args[0]
			if cmd.Flags().Changed("number") {
				from += fmt.Sprint("@", number)
			}
			o.from.File, o.from.Set = args[1], append(o.from.Set, fmt.Sprintf("checkpoint.from=%q", from))
			return runSubmit(cmd.Context(), a, o)
		},
	}
	a.outputFlag(c, "table", "table, json, yaml or name")
	o.from.register(c)
	c.Flags().Uint64Var(&number, "number", 0, "`number` of the checkpoint (default: the newest)")
	return c
}
