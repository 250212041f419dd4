// SPDX-License-Identifier: Apache-2.0

package pki

import (
	"fmt"
	"slices"
	"time"
)

// Role determines permissions. The zero value has none.
type Role string

// The roles of users, each including the permissions of the one before, and of machines.
const (
	Viewer      Role = "viewer"
	Submitter   Role = "submitter"
	Operator    Role = "operator"
	Admin       Role = "admin"
	Worker      Role = "worker"
	Coordinator Role = "coordinator"
)

// Roles lists all roles: those of users by rank, then those of machines.
func Roles() []Role { return []Role{Viewer, Submitter, Operator, Admin, Worker, Coordinator} }

// ParseRole finds a role by its name.
func ParseRole(text string) (Role, error) {
	if r := Role(text); slices.Contains(Roles(), r) {
		return r, nil
	}
	return "", fmt.Errorf("role %q: want viewer, submitter, operator, admin, worker or coordinator", truncate(text))
}

// Rank orders the roles of users from 1. It is 0 for machines and for no role.
func (r Role) Rank() int {
	people := []Role{Viewer, Submitter, Operator, Admin}
	return slices.Index(people, r) + 1
}

// IsUser reports whether the role is for people and their programs rather than machines.
func (r Role) IsUser() bool { return r.Rank() > 0 }

// TTL is how long a certificate for the role lives.
func (r Role) TTL() time.Duration {
	if r.IsUser() {
		return UserTTL
	}
	return MachineTTL
}
