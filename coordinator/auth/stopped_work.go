// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"fmt"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// listStoppedWork adds to the response what a revocation is about to stop.
func listStoppedWork(st *state.State, op *journalv1.IdentityRevoke, r *volleyv1.RevokeResponse) {
	isRevoked := func(by *volleyv1.Submitter) bool {
		if op.GetSerial() != "" {
			return by.GetSerial() == op.GetSerial()
		}
		return by.GetRole() == op.GetRole() && by.GetUser() == op.GetName()
	}
	for _, s := range state.SortSchedules(st.Schedules().All()) {
		if isRevoked(s.GetSubmitter()) {
			r.StoppedSchedules = append(r.StoppedSchedules, state.KeyOfSchedule(s).String())
		}
	}
	for _, j := range state.UnfinishedFlows(st) {
		if isRevoked(j.Spec.GetFlow().GetSubmitter()) {
			r.StoppedFlows = append(r.StoppedFlows, fmt.Sprintf("%d (%s)", j.ID, j.Name()))
		}
	}
	for _, k := range st.Aws().Keys() {
		if state.RevokesAwsKey(op, k) {
			r.RevokedAwsKeys = append(r.RevokedAwsKeys, k.GetId())
		}
	}
}
