// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/auth"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/credential"
	"github.com/volley-batch/volley/internal/pki"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// caller is who makes a call, and decides what they may do with a job. Package auth has checked
// that the role may make the call at all.
type caller struct {
	// user is empty if it is not known.
	user string
	// groups begins with the default group; leads is a subset of it.
	groups, leads []string
	role          pki.Role
	// certified: the name comes from a certificate. Otherwise the caller has the coordinator's
	// token, which grants everything, and the name is only a claim.
	certified bool
}

// callerOf returns the caller of the call that ctx belongs to.
func callerOf(ctx context.Context) (caller, error) {
	if c, known := auth.FromContext(ctx); known && !c.Local {
		return caller{user: c.Name, groups: c.Groups, leads: c.Leads, role: c.Role, certified: true}, nil
	}
	user, err := credential.User(ctx)
	return caller{user: user, role: pki.Admin}, err
}

// isOperator reports whether the caller may read and change every job.
func (c caller) isOperator() bool { return c.role.Rank() >= pki.Operator.Rank() }

// chooseGroup gives a new job the caller's first group, or checks the one that it names.
func (c caller) chooseGroup(spec *volleyv1.JobSpec) error {
	group := spec.GetGroup()
	if group == "" {
		if spec != nil && len(c.groups) > 0 {
			spec.Group = c.groups[0]
		}
		return nil
	}
	if err := pki.CheckGroup(group); err != nil {
		return invalid("%v", err)
	}
	if c.isOperator() || slices.Contains(c.groups, group) {
		return nil
	}
	in := "in no group"
	if len(c.groups) > 0 {
		in = "in " + strings.Join(c.groups, ", ")
	}
	return status.Errorf(codes.PermissionDenied, "group %q: %s is %s; an admin adds you with `volley token create --name %s --group %s`", group, c.user, in, c.user, group)
}

// checkMayUseQueue refuses to start a job in a queue that is for other people.
func (c caller) checkMayUseQueue(st *state.State, spec *volleyv1.JobSpec) error {
	users := st.Queue(spec.GetQueue()).GetUsers()
	if len(users) == 0 || slices.ContainsFunc(users, func(name string) bool {
		if group, ok := strings.CutPrefix(name, "@"); ok {
			return group == spec.GetGroup() || slices.Contains(c.groups, group)
		}
		return name == c.user
	}) {
		return nil
	}
	return status.Errorf(codes.PermissionDenied, "queue %q is for %s, not for %q: use another queue, or ask an operator to add you with `volley queue set %s --users`",
		spec.GetQueue(), clip(strings.Join(users, ", ")), c.user, spec.GetQueue())
}
