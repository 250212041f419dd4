// SPDX-License-Identifier: Apache-2.0

package slurmface

import (
	"context"
	"errors"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/client"
)

// errInvalidJobID has Slurm's words, which scripts look for.
var errInvalidJobID = errors.New("Invalid job id specified") //nolint:staticcheck // see above

// resolveJobID returns the job or task that 17, 17_3, 17.batch or a task's SLURM_JOB_ID names, or errInvalidJobID.
func resolveJobID(ctx context.Context, c *client.Client, text string) (client.Ref, error) {
	text, _, _ = strings.Cut(text, ".")
	jobText, indexText, isTask := strings.Cut(text, "_")
	job, err := strconv.ParseUint(jobText, 10, 64)
	if err != nil {
		return client.Ref{}, errInvalidJobID
	}
	ref := client.Ref{ID: strconv.FormatUint(job, 10), Child: isTask}
	if isTask {
		if ref.Index, err = strconv.ParseUint(indexText, 10, 64); err != nil {
			return client.Ref{}, errInvalidJobID
		}
	} else if job >= 1e7 {
		ref = client.Ref{ID: strconv.FormatUint(job/1e7, 10), Index: job % 1e7, Child: true}
	}
	found, err := c.Describe(ctx, false, ref.String())
	if err == nil && len(found) == 0 {
		err = errInvalidJobID
	}
	return ref, err
}
