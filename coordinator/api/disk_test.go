// SPDX-License-Identifier: Apache-2.0

package api

import (
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// fullDisk are workers of which the second has no room.
type fullDisk struct{ writers }

func (fullDisk) Disk(worker uint32) *volleyv1.DiskShortage {
	if worker != 2 {
		return nil
	}
	return &volleyv1.DiskShortage{Path: "/data/work", Free: 12, Needed: 1000, Inodes: true}
}

func TestFullDiskIsTheReason(t *testing.T) {
	t.Parallel()
	s := &explainer{workers: fullDisk{}}
	const missing = "for disk space on node b: 12 free inodes in /data/work, 1000 needed"
	for state, want := range map[volleyv1.JobState]string{
		volleyv1.JobState_JOB_STATE_STARTING: "job 7 waits " + missing,
		volleyv1.JobState_JOB_STATE_RUNNING:  "is under way; other tasks wait " + missing,
	} {
		out := &volleyv1.ExplainJobResponse{State: state, Reason: "is under way"}
		s.noteDisk(out, "job 7", []place{{1, "a"}, {2, "b"}})
		if out.Reason != want || out.Tier != volleyv1.WaitTier_WAIT_TIER_CAPACITY || out.Remedy == "" {
			t.Errorf("%v; want %q", out, want)
		}
		out.Reason = ""
		if s.noteDisk(out, "job 7", []place{{1, "a"}}); out.Reason != "" {
			t.Errorf("with room: %v", out)
		}
	}
}
