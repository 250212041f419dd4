// SPDX-License-Identifier: Apache-2.0

package api

import (
	"cmp"
	"context"
	"fmt"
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
func callerOf(ctx context.Context) (c caller, err error) {
	if c = rightsOf(ctx); !c.certified {
		c.user, err = credential.User(ctx)
	}
	return c, err
}

// rightsOf is callerOf without a name that is only claimed, since that grants nothing.
func rightsOf(ctx context.Context) caller {
	if c, known := auth.FromContext(ctx); known && !c.Local {
		return caller{user: c.Name, groups: c.Groups, leads: c.Leads, role: c.Role, certified: true}
	}
	return caller{role: pki.Admin}
}

// isOperator reports whether the caller may read and change every job.
func (c caller) isOperator() bool { return c.role.Rank() >= pki.Operator.Rank() }

// mayReadAllBlobs is true for machines too: workers fetch the files of any job.
func (c caller) mayReadAllBlobs() bool { return c.isOperator() || !c.role.IsUser() }

// owns reports whether the job counts as the caller's own. All jobs do for a caller with the token,
// and a job without a known user does for everybody.
func (c caller) owns(j *state.Job) bool { return !c.certified || j.User == c.user || j.User == "" }

// isInGroupOf reports whether the caller is a member of the job's group.
func (c caller) isInGroupOf(j *state.Job) bool { return slices.Contains(c.groups, j.Spec.GetGroup()) }

// accessTo says what the caller may do with a job, whatever the call.
func (c caller) accessTo(st *state.State, j *state.Job) jobAccess {
	return c.accessUnder(st.ShareSettings().Policy().GetOpen(), j)
}

// accessUnder is accessTo by SharePolicy.open. It reads only the job's user and spec.
func (c caller) accessUnder(open bool, j *state.Job) jobAccess {
	switch {
	case c.owns(j), c.isOperator(), slices.Contains(c.leads, j.Spec.GetGroup()):
		if c.role == pki.Viewer { // commands that work on the store go by Job.read_only alone
			return readJob
		}
		return changeJob
	case c.isInGroupOf(j), j.Spec.GetShared(), open:
		return readJob
	}
	return seeJob
}

// jobNamed returns the job that a name means to the caller: the newest of their own, else of their
// groups, else of anybody. It returns 0 if there is none.
func (c caller) jobNamed(st *state.State, name string) uint64 {
	var newest, ofGroup uint64
	for _, id := range slices.Backward(st.JobsNamed(name)) {
		j := st.Job(id)
		if c.owns(j) {
			return id
		}
		if newest = max(newest, id); c.isInGroupOf(j) {
			ofGroup = max(ofGroup, id)
		}
	}
	return cmp.Or(ofGroup, newest)
}

// namesJobOfStranger reports whether id, which lookupJob has resolved to j, gives by its name a job that the caller
// may not read. Names are not unique, so the caller more likely means a job of their own that does not exist.
func (c caller) namesJobOfStranger(st *state.State, id string, j *state.Job) bool {
	job, _, _, byNumber := parseJobID(st, id)
	return c.accessTo(st, j) == seeJob && (!byNumber || job != j.ID)
}

// scopedKeyPrefix begins the idempotency keys that are stored with the name of their user.
const scopedKeyPrefix = "\x00"

// storedKey returns the key under which the state has the caller's job with an idempotency key, or
// is to store it. It differs from key if another user has taken that one.
func (c caller) storedKey(st *state.State, key string) string {
	if key == "" || !c.certified {
		return key
	}
	scoped := scopedKeyPrefix + c.user + "/" + key
	if _, ok := st.JobByKey(scoped); ok {
		return scoped
	}
	if id, ok := st.JobByKey(key); ok && !c.owns(st.Job(id)) {
		return scoped
	}
	return key
}

// checkMayRerun makes the checks of a submit again: the group and the queue may have lost the user.
func (c caller) checkMayRerun(st *state.State, j *state.Job) error {
	if group := j.Spec.GetGroup(); group != "" {
		if err := c.checkInGroup(group); err != nil {
			return err
		}
	}
	if (caller{user: j.User}).checkMayUseQueue(st, j.Spec) == nil { // also for leaders and operators
		return nil
	}
	return c.checkMayUseQueue(st, j.Spec)
}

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
	return c.checkInGroup(group)
}

func (c caller) checkInGroup(group string) error {
	if c.isOperator() || slices.Contains(c.groups, group) {
		return nil
	}
	in := "in no group"
	if len(c.groups) > 0 {
		in = "in " + strings.Join(c.groups, ", ")
	}
	return status.Errorf(codes.PermissionDenied, "group %q: %s is %s; an admin adds you with `%s`, and you log in with that token", group, c.user, in, c.tokenCommand(group))
}

// tokenCommand returns the command for a token that has the caller's role and groups, and one more group.
func (c caller) tokenCommand(group string) string {
	command := fmt.Sprintf("volley token create --role %s --name %s --group %s", c.role, c.user, strings.Join(append(slices.Clone(c.groups), group), ","))
	if len(c.leads) > 0 {
		command += " --lead " + strings.Join(c.leads, ",")
	}
	return command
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
