// SPDX-License-Identifier: Apache-2.0

package request

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/internal/cluster/refusal"
	"github.com/volley-batch/volley/internal/job/inputtree"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// A name on the command line falls back to other projects and other users. A name in a schedule or a waiting flow is
// looked up when nobody watches, so its meaning is recorded in JobSpec.named_jobs when the spec is stored.

// BindScheduleNames records in the spec of a new schedule whose jobs, of which project, its names mean.
func BindScheduleNames(st *state.State, who Caller, spec *volleyv1.JobSpec) {
	parts := state.SpecAndSteps(spec)
	for _, part := range parts {
		part.NamedJobs = nil
	}
	for i, meanings := range meaningsOfNames(st, who, parts) {
		parts[i].NamedJobs = meanings
	}
}

// BindFlowNames records in the steps of a flow that a client submits the jobs that their names mean now.
func BindFlowNames(st *state.State, who Caller, spec *volleyv1.JobSpec) {
	BindScheduleNames(st, who, spec)
	for _, part := range state.SpecAndSteps(spec) {
		for _, meaning := range part.GetNamedJobs() {
			if j := state.JobMeant(st, meaning); j != nil {
				meaning.Job = findJobOfSameRun(st, j, spec).ID
			}
		}
	}
}

// RebindScheduleNames returns a copy of a schedule's spec if what it has recorded is out of date, and else nil: an
// earlier version has stored it, or its own project now has a job of a name that meant another project's.
func RebindScheduleNames(st *state.State, s *volleyv1.ScheduleStatus) *volleyv1.JobSpec {
	by, spec := s.GetSubmitter(), s.GetSchedule().GetSpec()
	owner := Caller{User: by.GetUser(), Groups: by.GetGroups(), Role: pki.Role(by.GetRole()), Certified: by.GetRole() != ""}
	parts := state.SpecAndSteps(spec)
	meanings := meaningsOfNames(st, owner, parts)
	if slices.EqualFunc(parts, meanings, hasRecorded) {
		return nil
	}
	spec = inputtree.Clone(spec)
	for i, part := range state.SpecAndSteps(spec) {
		part.NamedJobs = meanings[i]
	}
	return spec
}

func hasRecorded(spec *volleyv1.JobSpec, meanings []*volleyv1.NamedJob) bool {
	return slices.EqualFunc(spec.GetNamedJobs(), meanings, func(a, b *volleyv1.NamedJob) bool { return proto.Equal(a, b) })
}

// meaningsOfNames returns JobSpec.named_jobs for each of state.SpecAndSteps. Numbers and steps need none.
func meaningsOfNames(st *state.State, who Caller, parts []*volleyv1.JobSpec) [][]*volleyv1.NamedJob {
	isStep := map[string]bool{}
	for _, step := range parts[1:] {
		isStep[step.GetName()] = true
	}
	meanings := make([][]*volleyv1.NamedJob, len(parts))
	for i, part := range parts {
		for _, name := range state.ReferencedJobs(part) {
			_, _, _, isNumber := parseJobID(st, name)
			if !isNumber && !isStep[name] {
				meanings[i] = append(meanings[i], meaningOfName(st, who, name, part))
			}
		}
	}
	return meanings
}

// meaningOfName prefers the caller's own project, then what is recorded, then a job that the caller may read. A name
// that means nothing yet is one of the caller's project.
func meaningOfName(st *state.State, who Caller, name string, spec *volleyv1.JobSpec) *volleyv1.NamedJob {
	meaningFor := func(user string, project *volleyv1.JobSpec) *volleyv1.NamedJob {
		if !who.Certified { // names of users are only claims
			user = ""
		}
		return state.NameInProject(name, user, project)
	}
	own, recorded := meaningFor(who.User, spec), state.MeaningOfName(spec, name)
	switch {
	case recorded.GetJob() == 0 && state.JobMeant(st, own) != nil:
		return own
	case recorded != nil:
		return recorded
	}
	if j := st.Job(who.JobNamed(st, name)); j != nil && who.AccessTo(st, j) >= ReadJob {
		return meaningFor(j.User, j.Spec)
	}
	return own
}

// lookupRecordedName is LookupJob for a reference that begins with a name whose meaning spec has recorded.
func lookupRecordedName(st *state.State, who Caller, reference string, spec *volleyv1.JobSpec) (job, index uint64, task, ok bool) {
	name := state.JobOfReference(reference)
	j := state.JobMeant(st, meaningOfName(st, who, name, spec))
	if j == nil {
		return 0, 0, false, false
	}
	return state.ParseID(FormatID(j.ID) + reference[len(name):])
}

// MissingJob is the error for a reference, in a field of spec, that LookupJobInProject does not find.
func MissingJob(st *state.State, who Caller, field, reference string, spec *volleyv1.JobSpec) error {
	meaning := state.MeaningOfName(spec, state.JobOfReference(reference))
	if meaning.GetJob() != 0 {
		return Invalid("%s: job %d, which %q meant when the flow was submitted, was deleted: submit the flow again", field, meaning.GetJob(), meaning.GetName())
	}
	problem := fmt.Sprintf("%s: there is no job %q", field, Clip(reference))
	if meaning.GetUser() != "" {
		problem += " of " + meaning.GetUser()
	}
	if meaning != nil {
		problem += fmt.Sprintf(" from the project in %q: run it there; a schedule or flow takes no other job of that name until it is created again", meaning.GetSubmitDir())
	}
	if aged := explainAgedJob(st, who, reference); aged != "" {
		problem = field + ": " + aged
	}
	return refusal.WithSubject(Invalid("%s", problem), refusal.UnknownDependency, reference)
}
