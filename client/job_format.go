// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"

	"github.com/volley-batch/volley/internal/job/fields"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// The formats up to which a job is stored for later without asking. Whoever knows schedules knows format 8, and released
// clients have registered definitions with any coordinator that has them.
const (
	uncheckedInSchedules   = 8
	uncheckedInDefinitions = 9
)

// formatOfGroups is the last format that depends on the coordinator alone. A cluster knows a later one only if some
// worker does too.
const formatOfGroups = 7

// checkKnowsJob refuses a cluster that would ignore a part of the job. It asks only if that needs a format above unchecked.
func (c *Client) checkKnowsJob(ctx context.Context, op string, spec *volleyv1.JobSpec, unchecked uint32) error {
	if spec == nil {
		return nil
	}
	need := fields.NeedOfCoordinator(spec)
	if need.Format <= unchecked {
		return nil
	}
	info, err := c.ServerInfo(ctx)
	if err != nil || need.Format <= jobFormatOf(info) {
		return err
	}
	if need.Format <= formatOfGroups {
		return &Error{Kind: Refused, Op: op, Msg: "the coordinator is too old for " + need.Cause() + ": upgrade it"}
	}
	return &Error{Kind: Refused, Op: op, Msg: "a coordinator or all workers are too old for " + need.Cause() + ": upgrade them"}
}

// jobFormatOf returns the newest format of job that a cluster knows. Before format 10, it said that with flags.
func jobFormatOf(info *volleyv1.GetServerInfoResponse) uint32 {
	byFlags := uint32(fields.BaseFormat)
	switch {
	case info.GetKnowsFormat9():
		byFlags = 9
	case info.GetKnowsFormat8():
		byFlags = 8
	case info.GetKnowsGroups(), info.GetKnowsImages():
		byFlags = formatOfGroups
	}
	return max(byFlags, info.GetJobFormat())
}
