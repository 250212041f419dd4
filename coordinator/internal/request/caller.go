// SPDX-License-Identifier: Apache-2.0

package request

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
	"github.com/volley-batch/volley/internal/cluster/credential"
	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/internal/cluster/refusal"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Caller is who makes a call, and decides what they may do with a job. Package auth has checked
// that the role may make the call at all.
type Caller struct {
	// User is empty if it is not known.
	User string
	// Groups begins with the default group; Leads is a subset of it.
	Groups, Leads []string
	Role          pki.Role
	// Certified: the name comes from a certificate. Otherwise the caller has the coordinator's
	// token, which grants everything, and the name is only a claim.
	Certified bool
}

// ErrOwnerRevoked refuses the job of a schedule or a step.
var ErrOwnerRevoked = status.Error(codes.PermissionDenied, "the certificate of its owner was revoked: an admin gives the owner a new token of the same role, "+
	"or the owner uses a valid login to run `volley schedule create` or to submit the flow again")

// CallerOf returns the caller of the call that ctx belongs to.
func CallerOf(ctx context.Context) (c Caller, err error) {
	if c = RightsOf(ctx); !c.Certified {
		c.User, err = credential.User(ctx)
	}
	return c, err
}

// RightsOf is CallerOf without a name that is only claimed, since that grants nothing.
func RightsOf(ctx context.Context) Caller {
	if c, known := auth.FromContext(ctx); known && !c.Local {
		return Caller{User: c.Name, Groups: c.Groups, Leads: c.Leads, Role: c.Role, Certified: true}
	}
	return Caller{Role: pki.Admin}
}

// IsOperator reports whether the caller may read and change every job.
func (c Caller) IsOperator() bool { return c.Role.Rank() >= pki.Operator.Rank() }

// MayReadAllBlobs is true for machines too: workers fetch the files of any job.
func (c Caller) MayReadAllBlobs() bool { return c.IsOperator() || !c.Role.IsUser() }

// Owns reports whether the job counts as the caller's own. All jobs do for a caller with the token,
// and a job without a known user does for everybody.
func (c Caller) Owns(j *state.Job) bool { return c.ownsJobsOf(j.User) }

func (c Caller) ownsJobsOf(user string) bool { return !c.Certified || user == c.User || user == "" }

// isInGroupOf reports whether the caller is a member of the job's group.
func (c Caller) isInGroupOf(j *state.Job) bool { return slices.Contains(c.Groups, j.Spec.GetGroup()) }

// AccessTo says what the caller may do with a job, whatever the call.
func (c Caller) AccessTo(st *state.State, j *state.Job) Access {
	return c.AccessUnder(st.ShareSettings().Policy().GetOpen(), j)
}

// AccessUnder is AccessTo by SharePolicy.open. It reads only the job's user and spec.
func (c Caller) AccessUnder(open bool, j *state.Job) Access {
	switch {
	case c.Owns(j), c.IsOperator(), slices.Contains(c.Leads, j.Spec.GetGroup()):
		if c.Role == pki.Viewer { // commands that work on the store go by Job.read_only alone
			return ReadJob
		}
		return ChangeJob
	case c.isInGroupOf(j), j.Spec.GetShared(), open:
		return ReadJob
	}
	return SeeJob
}

// JobNamed returns the job that a name means to the caller: the newest of their own, else of their
// groups, else of anybody. It returns 0 if there is none.
func (c Caller) JobNamed(st *state.State, name string) uint64 {
	var newest, ofGroup uint64
	for _, id := range slices.Backward(st.JobsNamed(name)) {
		j := st.Job(id)
		if c.Owns(j) {
			return id
		}
		if newest = max(newest, id); c.isInGroupOf(j) {
			ofGroup = max(ofGroup, id)
		}
	}
	return cmp.Or(ofGroup, newest)
}

// NamesJobOfStranger reports whether id, which LookupJob has resolved to j, gives by its name a job that the caller
// may not read. Names are not unique, so the caller more likely means a job of their own that does not exist.
func (c Caller) NamesJobOfStranger(st *state.State, id string, j *state.Job) bool {
	job, _, _, byNumber := parseJobID(st, id)
	return c.AccessTo(st, j) == SeeJob && (!byNumber || job != j.ID)
}

// ScopedKeyPrefix begins the idempotency keys that are stored with the name of their user.
const ScopedKeyPrefix = "\x00"

// StoredKey returns the key under which the state has the caller's job with an idempotency key, or
// is to store it. It differs from key if another user has taken that one.
func (c Caller) StoredKey(st *state.State, key string) string {
	if key == "" || !c.Certified {
		return key
	}
	scoped := ScopedKeyPrefix + c.User + "/" + key
	if _, ok := st.JobByKey(scoped); ok {
		return scoped
	}
	if id, ok := st.JobByKey(key); ok && !c.Owns(st.Job(id)) {
		return scoped
	}
	return key
}

// CheckMayRerun makes the checks of a submit again: the group and the queue may have lost the user.
func (c Caller) CheckMayRerun(st *state.State, j *state.Job) error {
	if group := j.Spec.GetGroup(); group != "" {
		if err := c.checkInGroup(group); err != nil {
			return err
		}
	}
	if (Caller{User: j.User}).CheckMayUseQueue(st, j.Spec) == nil { // also for leaders and operators
		return nil
	}
	return c.CheckMayUseQueue(st, j.Spec)
}

// ChooseGroup gives a new job the caller's first group, or checks the one that it names.
func (c Caller) ChooseGroup(spec *volleyv1.JobSpec) error {
	group := spec.GetGroup()
	if group == "" {
		if spec != nil && len(c.Groups) > 0 {
			spec.Group = c.Groups[0]
		}
		return nil
	}
	if err := pki.CheckGroup(group); err != nil {
		return Invalid("%v", err)
	}
	return c.checkInGroup(group)
}

func (c Caller) checkInGroup(group string) error {
	if c.IsOperator() || slices.Contains(c.Groups, group) {
		return nil
	}
	in := "in no group"
	if len(c.Groups) > 0 {
		in = "in " + strings.Join(c.Groups, ", ")
	}
	return refusal.WithReason(status.Errorf(codes.PermissionDenied, "group %q: %s is %s; an admin adds you with `%s`, and you log in with that token", group, c.User, in, c.tokenCommand(group)), refusal.NotInGroup)
}

// tokenCommand returns the command for a token that has the caller's role and groups, and one more group.
func (c Caller) tokenCommand(group string) string {
	command := fmt.Sprintf("volley token create --role %s --name %s --group %s", c.Role, c.User, strings.Join(append(slices.Clone(c.Groups), group), ","))
	if len(c.Leads) > 0 {
		command += " --lead " + strings.Join(c.Leads, ",")
	}
	return command
}

// CheckMayUseQueue refuses to start a job in a queue that is for other people.
func (c Caller) CheckMayUseQueue(st *state.State, spec *volleyv1.JobSpec) error {
	users := st.Queue(spec.GetQueue()).GetUsers()
	if len(users) == 0 || slices.ContainsFunc(users, func(name string) bool {
		if group, ok := strings.CutPrefix(name, "@"); ok {
			return group == spec.GetGroup() || slices.Contains(c.Groups, group)
		}
		return name == c.User
	}) {
		return nil
	}
	return status.Errorf(codes.PermissionDenied, "queue %q is for %s, not for %q: use another queue, or ask an operator to add you with `volley queue set %s --users`",
		spec.GetQueue(), Clip(strings.Join(users, ", ")), c.User, spec.GetQueue())
}
