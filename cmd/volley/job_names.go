// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	"github.com/volley-batch/volley/internal/text/render"
	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// resolveJob finds the job or task that an argument names, and says so if that is the name of another user's job.
// A name means the job of the current folder before a newer one from elsewhere.
func resolveJob(ctx context.Context, s *session, stderr io.Writer, name string) (client.Ref, error) {
	ref, other, err := resolveWithOwner(ctx, s, name)
	if client.Kind(err) == client.NotFound && slurmTaskRE.MatchString(name) {
		return resolveJob(ctx, s, stderr, strings.Replace(name, "_", ":", 1))
	}
	if other != nil {
		fmt.Fprintln(stderr, render.Clean(why.NameOfOther(other)))
	} else if err == nil {
		jobName := state.JobOfReference(name)
		if id := findJobOfFolder(ctx, s, jobName, ref.ID); id != "" {
			return s.Resolve(ctx, id+strings.TrimPrefix(name, jobName))
		}
	}
	return ref, explainMissingStep(ctx, s, name, err)
}

// slurmTaskRE matches a task as squeue prints it.
var slurmTaskRE = lazyregexp.New(`^\d+_\d+$`)

// maxNamesakes is how many jobs of a name are searched for one of the current folder. Each costs its spec.
const maxNamesakes = 20

// findJobOfFolder returns the current folder's newest job of a name, if the job id, which is the newest of all, is from
// another folder. Otherwise it returns "". Errors are left to the command's own calls.
func findJobOfFolder(ctx context.Context, s *session, name, id string) string {
	here, err := os.Getwd()
	if err != nil || name == id {
		return ""
	}
	var newest *volleyv1.JobDetail
	searched := 0
	for j, err := range s.List(ctx, &volleyv1.ListJobsRequest{Name: name, PageSize: maxNamesakes}) {
		if err != nil || searched == maxNamesakes {
			return ""
		}
		searched++
		if j.GetId() == id {
			continue
		}
		if newest == nil {
			newest, err = s.Job(ctx, client.Ref{ID: id})
			if err != nil {
				return ""
			}
			newest.Spec = findRelocation(s, newest.GetSpec()).MoveSpec(newest.GetSpec())
			if isFromFolder(newest, here) {
				return ""
			}
		}
		other, err := s.Job(ctx, client.Ref{ID: j.GetId()})
		if err == nil && j.GetUser() == newest.GetJob().GetUser() && isFromFolder(other, here) {
			return j.GetId()
		}
	}
	return ""
}

// isFromFolder reports whether a job was submitted in a folder, or above or below it.
func isFromFolder(d *volleyv1.JobDetail, folder string) bool {
	from := d.GetSpec().GetSubmitDir() + "/"
	return strings.HasPrefix(from, folder+"/") || strings.HasPrefix(folder+"/", from)
}

// resolveWithOwner is Resolve. It also returns the job if it is another user's and was not given by its id.
func resolveWithOwner(ctx context.Context, s *session, name string) (ref client.Ref, other *volleyv1.Job, err error) {
	if ref, err = s.Resolve(ctx, name); err != nil || s.IsLocal() {
		return ref, nil, err
	}
	if at := strings.IndexAny(name, ":#"); at >= 0 {
		name = name[:at]
	}
	if name == ref.ID {
		return ref, nil, nil
	}
	me, err := s.CertifiedUser(ctx)
	if err != nil || me == nil {
		return ref, nil, err
	}
	jobs, err := s.Describe(ctx, false, ref.ID)
	if err != nil || len(jobs) == 0 || jobs[0].GetJob().GetName() != name || isOwnJob(me, jobs[0].GetJob()) {
		return ref, nil, err
	}
	return ref, jobs[0].GetJob(), nil
}

// describeWholeJob returns the job that an argument of the command verb names, with its specification.
func describeWholeJob(ctx context.Context, a *app, s *session, verb, name string) (*volleyv1.JobDetail, error) {
	ids, err := resolveJobIDs(ctx, s, a.err, verb, []string{name})
	if err != nil {
		return nil, err
	}
	return s.Job(ctx, client.Ref{ID: ids[0]})
}
