// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/sys/proxyenv"
	"github.com/volley-batch/volley/internal/text/secretvar"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/internal/taskdir"
)

// selectLoginValues returns those of a login's variables, as NAME=VALUE, that a task has from nowhere else. base is what
// every task gets, such as PATH and the exports of a pool's setup, without which a shell would find another Python.
func selectLoginValues(login, base []string) []string {
	return slices.DeleteFunc(slices.Clone(login), func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		return name == "PATH" || slices.Contains(base, variable)
	})
}

// withoutPrivateValues returns a note that has only the names of secrets and of loginValues.
func withoutPrivateValues(note taskdir.Note, job *Job, loginValues []string) taskdir.Note {
	all := proxyenv.Undo(note.Env)
	note.Env = nil
	for _, variable := range all {
		name, value, _ := strings.Cut(variable, "=")
		isInSpec := slices.ContainsFunc(job.Spec.GetEnv(), func(v *volleyv1.EnvVar) bool { return v.GetName() == name })
		switch {
		case job.hasSecret(name):
			note.Secrets = append(note.Secrets, name)
		case isInSpec, strings.HasPrefix(name, "VOLLEY_"): // whoever may read the job sees these
			note.Env = append(note.Env, variable)
		case secretvar.IsSecret(name, value):
			note.Secrets = append(note.Secrets, name)
		case slices.Contains(loginValues, variable):
			note.OfLogin = append(note.OfLogin, name)
		default:
			note.Env = append(note.Env, variable)
		}
	}
	return note
}
