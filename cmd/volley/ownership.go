// SPDX-License-Identifier: Apache-2.0

package main

import (
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/internal/text/render"
	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// checkMayRead refuses a job that the coordinator hides, for commands that would read it elsewhere
// or in many calls.
func checkMayRead(j *volleyv1.Job) error {
	if j.GetHidden() {
		return refusedf("%s", why.Hidden(j))
	}
	return nil
}

// checkMayChange is checkMayRead for changes.
func checkMayChange(j *volleyv1.Job) error {
	if j.GetReadOnly() {
		return refusedf("%s", why.ReadOnly(j))
	}
	return nil
}

// isOwnJob reports whether the job belongs to me, or to nobody. If me is nil, all jobs do.
func isOwnJob(me *volleyv1.Identity, j *volleyv1.Job) bool {
	return me == nil || j.GetUser() == "" || j.GetUser() == me.GetName()
}

func isOperator(me *volleyv1.Identity) bool {
	return pki.Role(me.GetRole()).Rank() >= pki.Operator.Rank()
}

// addOwnershipFacts says who may read the job and, of one that is hidden, which variables it has.
func addOwnershipFacts(f *facts, d *volleyv1.JobDetail) {
	if d.GetSpec().GetShared() {
		f.add("shared", "with everybody")
	}
	if !d.GetJob().GetHidden() {
		return
	}
	var names []string
	for _, v := range d.GetSpec().GetEnv() {
		names = append(names, v.GetName())
	}
	for _, v := range d.GetSpec().GetSecrets() {
		names = append(names, v.GetName())
	}
	f.add("variables", "%s", render.Clean(strings.Join(names, ", ")))
	f.add("hidden", "%s", render.Clean(why.Hidden(d.GetJob())))
}

// groupsText lists groups, and marks those that are led.
func groupsText(groups, leads []string) string {
	var names []string
	for _, group := range groups {
		if slices.Contains(leads, group) {
			group += " (leader)"
		}
		names = append(names, group)
	}
	return render.Clean(strings.Join(names, ", "))
}
