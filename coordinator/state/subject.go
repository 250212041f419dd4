// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"
	"fmt"
	"strings"
	"unicode"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// DefaultSubject is the name under which the default for all users, groups or queues is set.
const DefaultSubject = "*"

// maxSubjectName is the longest name, in bytes.
const maxSubjectName = 256

// Subject is the user, group or queue that a weight or a quota applies to.
type Subject struct {
	Kind volleyv1.SubjectKind
	Name string
}

// UserSubject returns the subject for a user.
func UserSubject(name string) Subject { return Subject{volleyv1.SubjectKind_SUBJECT_KIND_USER, name} }

// GroupSubject returns the subject for a group.
func GroupSubject(name string) Subject { return Subject{volleyv1.SubjectKind_SUBJECT_KIND_GROUP, name} }

// QueueSubject returns the subject for a queue.
func QueueSubject(name string) Subject { return Subject{volleyv1.SubjectKind_SUBJECT_KIND_QUEUE, name} }

// subjectKindPool is for the limits of pools, which are bounds like those of quotas. The API has no such subject.
const subjectKindPool volleyv1.SubjectKind = -1

// PoolSubject returns the subject of the limits of a pool.
func PoolSubject(name string) Subject { return Subject{subjectKindPool, name} }

// IsPool reports whether it is a PoolSubject.
func (s Subject) IsPool() bool { return s.Kind == subjectKindPool }

// ParseSubject checks a subject of the API. The error is an ErrInvalid.
func ParseSubject(m *volleyv1.Subject) (Subject, error) {
	s := Subject{m.GetKind(), m.GetName()}
	if s.Kind < volleyv1.SubjectKind_SUBJECT_KIND_USER || s.Kind > volleyv1.SubjectKind_SUBJECT_KIND_QUEUE {
		return s, fmt.Errorf("subject.kind %d: %w: it must be a user, a group or a queue", s.Kind, ErrInvalid)
	}
	if n := len(s.Name); n == 0 || n > maxSubjectName {
		return s, fmt.Errorf("subject.name: %w: it has %d bytes, and must have 1 to %d", ErrInvalid, n, maxSubjectName)
	}
	return s, nil
}

// Proto returns the subject as the API has it.
func (s Subject) Proto() *volleyv1.Subject { return &volleyv1.Subject{Kind: s.Kind, Name: s.Name} }

// Compare orders subjects by kind, then by name.
func (s Subject) Compare(other Subject) int {
	return cmp.Or(cmp.Compare(s.Kind, other.Kind), cmp.Compare(s.Name, other.Name))
}

// Argument names the subject on the command line of a shell: ann, @vision, --queue urgent, '@*'.
func (s Subject) Argument() string {
	name := s.Name
	if s.Kind == volleyv1.SubjectKind_SUBJECT_KIND_GROUP {
		name = "@" + name
	}
	if name == "" || strings.ContainsFunc(name, func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("@._-", r)
	}) {
		name = "'" + strings.ReplaceAll(name, "'", `'\''`) + "'"
	}
	if s.Kind == volleyv1.SubjectKind_SUBJECT_KIND_QUEUE {
		return "--queue " + name
	}
	return name
}

// String names the subject in a message: "user ann", "group vision", "queue urgent".
func (s Subject) String() string {
	switch s.Kind {
	case volleyv1.SubjectKind_SUBJECT_KIND_GROUP:
		return "group " + s.Name
	case volleyv1.SubjectKind_SUBJECT_KIND_QUEUE:
		return "queue " + s.Name
	case subjectKindPool:
		return "pool " + s.Name
	default:
		return "user " + s.Name
	}
}
