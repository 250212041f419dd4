// SPDX-License-Identifier: Apache-2.0

package histories

import (
	"maps"
	"slices"
)

// job is what the model knows of a job or flow.
type job struct {
	project
	id, name string
	// word is in its command, its secret and its input file.
	word string
	// model is the word of the training whose output it takes, and takes is the id of that job.
	model, takes        string
	isPinned, isWaiting bool
}

// schedule is a user's schedule score, which takes the model of the project's newest training.
type schedule struct {
	project
	word, newestRun string
}

// model is what a backup holds.
type model struct {
	jobs      []job               // oldest first
	schedules map[string]schedule // by user
}

func (m *model) clone() *model { return &model{slices.Clone(m.jobs), maps.Clone(m.schedules)} }

func (m *model) jobsWhere(matches func(job) bool) []job {
	return slices.DeleteFunc(slices.Clone(m.jobs), func(j job) bool { return !matches(j) })
}

// findJob returns nil for a job that does not exist.
func (m *model) findJob(id string) *job {
	if i := slices.IndexFunc(m.jobs, func(j job) bool { return j.id == id }); i >= 0 {
		return &m.jobs[i]
	}
	return nil
}

// newestTraining returns the zero job if the project has none.
func (m *model) newestTraining(p project) job {
	for _, j := range slices.Backward(m.jobs) {
		if j.project == p && j.name == "train" {
			return j
		}
	}
	return job{}
}

// isSpared reports whether a job outlasts any age.
func (m *model) isSpared(j job) bool {
	s := m.schedules[j.user]
	isAwaited := slices.ContainsFunc(m.jobs, func(flow job) bool { return flow.isWaiting && flow.takes == j.id })
	return j.isPinned || j.isWaiting || isAwaited || j.id == s.newestRun || j.id == m.newestTraining(s.project).id
}
