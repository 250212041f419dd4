// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/cmd/internal/folder"
	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// parseSubject reads whom a weight or a quota is for: ann or @vision. The coordinator checks the name.
func parseSubject(arg string) state.Subject {
	if group, ok := strings.CutPrefix(arg, "@"); ok {
		return state.GroupSubject(group)
	}
	return state.UserSubject(arg)
}

func subjectOf(m *volleyv1.Subject) state.Subject {
	return state.Subject{Kind: m.GetKind(), Name: m.GetName()}
}

// subjectText names a subject in a sentence: "user ann", "each group".
func subjectText(of state.Subject) string {
	if of.Name == state.DefaultSubject {
		return "each " + subjectKind(of)
	}
	return of.String()
}

func subjectKind(of state.Subject) string {
	return strings.ToLower(strings.TrimPrefix(of.Kind.String(), "SUBJECT_KIND_"))
}

// subjectWord names a subject as one argument of a command: ann, @vision, --queue=urgent.
func subjectWord(of state.Subject) string {
	switch of.Kind {
	case volleyv1.SubjectKind_SUBJECT_KIND_GROUP:
		return "@" + of.Name
	case volleyv1.SubjectKind_SUBJECT_KIND_QUEUE:
		return "--queue=" + of.Name
	default:
		return of.Name
	}
}

// subjectCompletions offers those of the users and groups that begin with the prefix and are not in args.
func subjectCompletions(subjects []state.Subject, args []string, prefix string) (list []cobra.Completion) {
	for _, of := range subjects {
		word := subjectWord(of)
		if of.Kind != volleyv1.SubjectKind_SUBJECT_KIND_QUEUE && of.Name != "" && strings.HasPrefix(word, prefix) && !slices.Contains(args, word) {
			list = append(list, word)
		}
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// offerSubjects offers the users and groups that have jobs, recent use or a weight.
func offerSubjects(ctx context.Context, s *session, args []string, prefix string) ([]cobra.Completion, error) {
	r, err := s.Shares(ctx)
	var subjects []state.Subject
	for _, info := range r.GetShares() {
		subjects = append(subjects, state.UserSubject(info.GetUser()), state.GroupSubject(info.GetGroup()))
	}
	return subjectCompletions(subjects, args, prefix), err
}

// removeEach calls remove for each subject, also after one has failed, and prints what it returns. It
// returns the first error and prints the others.
func removeEach[T any](ctx context.Context, a *app, subjects []T, remove func(*session, T) (string, error)) error {
	return a.withSession(ctx, func(s *session) (first error) {
		for _, of := range subjects {
			switch done, err := remove(s, of); {
			case err == nil:
				a.printf("%s\n", done)
			case first != nil:
				a.printError(a.err, exitStatus(ctx, err), err)
			default:
				first = err
			}
		}
		return first
	})
}

// withSettings is withSession for a command that changes a setting. It creates the state directory,
// because settings may come before the first job.
func withSettings(ctx context.Context, a *app, do func(*session) error) (err error) {
	s, err := opener(a).Open(ctx, folder.Needs{Create: true})
	if err != nil {
		return err
	}
	defer s.CloseWithError(&err)
	return do(s)
}
