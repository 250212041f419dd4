// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// admitToLaunch refuses a certificate unless its launch lives and has a place for the worker. There is one for
// each machine. A worker that was started again takes that of one which is not present, and op is set to revoke it.
func admitToLaunch(st *state.State, op *journalv1.IdentityIssue) error {
	launch := st.Launch(op.GetLaunchId())
	if launch == nil || launch.GetState() > volleyv1.LaunchState_LAUNCH_STATE_RUNNING {
		return permissionDenied("the launch %s has ended", op.GetLaunchId())
	}
	present := map[string]bool{} // by name, for all that have ever connected
	for _, node := range launch.GetNodeIds() {
		if w := st.WorkerByNode(node); w != nil {
			present[w.Name()] = present[w.Name()] || w.Status == state.NodeReady || w.Status == state.NodeDraining
		}
	}
	name := state.IdentityName{Role: op.GetRole(), Name: op.GetName()}
	if holder := st.Access().Identity(name); holder != nil && st.Access().Valid(holder, op.GetIssuedAt()) {
		if holder.LaunchID != launch.GetId() || present[name.Name] {
			return fmt.Errorf("%w: %s has a certificate that is still valid", state.ErrNameTaken, name)
		}
		return nil // the answer to its first call was lost
	}
	members := st.Access().OfLaunch(launch.GetId())
	if len(members) < int(launch.GetMachines()) {
		return nil
	}
	absent := slices.DeleteFunc(members, func(i *state.Identity) bool { return present[i.Name] })
	if len(absent) == 0 {
		// The caller tries again: its predecessor may be dead, and not yet known to be.
		return status.Errorf(codes.Unavailable, "each machine of the launch %s has a worker already", launch.GetId())
	}
	// Rather one that has gone than one that may be about to connect.
	gone := slices.IndexFunc(absent, func(i *state.Identity) bool { _, seen := present[i.Name]; return seen })
	op.ReplacesName = absent[max(gone, 0)].Name
	return nil
}
