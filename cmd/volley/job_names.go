// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/render"
	"github.com/volley-batch/volley/internal/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// jobResolver finds the job or task that an argument names. Resolvers differ in what they do if that is the
// name of another user's job.
type jobResolver func(ctx context.Context, s *session, name string) (client.Ref, error)

// resolveToRead returns the resolver of commands that only read: it says whose job it is.
func resolveToRead(stderr io.Writer) jobResolver {
	return func(ctx context.Context, s *session, name string) (client.Ref, error) {
		ref, other, err := resolveWithOwner(ctx, s, name)
		if other != nil {
			fmt.Fprintln(stderr, render.Clean(why.NameOfOther(other)))
		}
		return ref, err
	}
}

// resolveToChange is the resolver of commands that change a job: it wants the id of another user's.
func resolveToChange(ctx context.Context, s *session, name string) (client.Ref, error) {
	ref, other, err := resolveWithOwner(ctx, s, name)
	if other == nil {
		return ref, err
	}
	if err := checkMayChange(other); err != nil { // the id would not help
		return client.Ref{}, err
	}
	return client.Ref{}, refusedf("%s", why.NeedsID(other))
}

// resolveWithOwner is Resolve. It also returns the job if it is another user's and was not given by its id.
func resolveWithOwner(ctx context.Context, s *session, name string) (ref client.Ref, other *volleyv1.Job, err error) {
	if ref, err = s.Resolve(ctx, name); err != nil || s.embedded != nil {
		return ref, nil, err
	}
	if at := strings.IndexAny(name, ":#"); at >= 0 {
		name = name[:at]
	}
	if name == ref.ID {
		return ref, nil, nil
	}
	me, err := certifiedUser(ctx, s)
	if err != nil || me == nil {
		return ref, nil, err
	}
	jobs, err := s.Describe(ctx, false, ref.ID)
	if err != nil || len(jobs) == 0 || jobs[0].GetJob().GetName() != name || isOwnJob(me, jobs[0].GetJob()) {
		return ref, nil, err
	}
	return ref, jobs[0].GetJob(), nil
}
