// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/pools"
	"github.com/volley-batch/volley/cmd/internal/usualwords"
	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/internal/text/render"
)

// explainRefusedLine replaces the error of a command, which may be nil, if it is known what the user should have typed.
func explainRefusedLine(line *usualwords.Line, cmd *cobra.Command, err error) error {
	if err == nil {
		return nil
	}
	if mayLackDashes(err) {
		if corrected := line.AddMissingDashes(); corrected != "" {
			return usagef("to run a command, put `--` before it:\n  %s", render.Clean(corrected))
		}
	}
	belongsToPool := cmd.Flags().Changed("on") && pools.IsSetting(strings.TrimPrefix(line.UnknownFlag, "--")) // see suggestFlag
	if line.Refusal != nil && !belongsToPool {
		return &usageError{err: line.Refusal}
	}
	_, isUsage := errors.AsType[*usageError](err)
	if advice := usualwords.AdviseOnArguments(cmd); advice != "" && (isUsage || client.Kind(err) == client.NotFound) {
		return fmt.Errorf("%w; %s", err, advice)
	}
	return err
}

// mayLackDashes reports whether an error can come from taking a program and its arguments for Volley's own.
func mayLackDashes(err error) bool {
	_, isUsage := errors.AsType[*usageError](err)
	_, isNoJobFile := errors.AsType[*jobfile.Error](err)
	return isUsage || isNoJobFile || errors.Is(err, fs.ErrNotExist)
}
