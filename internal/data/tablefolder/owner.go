// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"fmt"
	"slices"
)

// Owner says whose a table is. Its JSON is part of each receipt.
type Owner struct {
	// Cluster is the id of the cluster or state directory, within which User is a name. User may be empty.
	Cluster string `json:"cluster"`
	User    string `json:"user"`
	// Dir is the folder of the job file; empty: the project is not known.
	Dir string `json:"dir"`
	// Folder has marks of that very folder, and Project also those that its clones and copies have.
	Folder  []string `json:"folder"`
	Project []string `json:"project"`
	// HomeDir and HomeProject are set if Dir is a task's copy of a project. They are Dir and Project of the original.
	HomeDir     string   `json:"homeDir,omitempty"`
	HomeProject []string `json:"homeProject,omitempty"`
}

// mayContinue reports whether jobs of o continue the table that a job of earlier has written under the same name.
func (o *Owner) mayContinue(earlier *Owner) bool {
	if o.isOtherUser(earlier) {
		// Who tries a job locally and then submits it to a cluster has two names.
		return o.Cluster != earlier.Cluster && shareMark(o.Folder, earlier.Folder)
	}
	return o.Dir == earlier.Dir || shareMark(o.Project, earlier.Project)
}

// evidence says whether a job of another folder or machine continues a table.
type evidence struct {
	// continuesRecords: the table has rows of its records, or the job only adds.
	continuesRecords bool
	// hasSameProgram: a run of the table had its program. isAccepted: the user has said --accept.
	hasSameProgram, isAccepted bool
}

// mayAdopt reports whether a job of o takes over a table that mayContinue does not give it.
func (o *Owner) mayAdopt(earlier *Owner, e evidence) bool {
	switch {
	case !e.continuesRecords:
		return false
	case o.isOtherUser(earlier): // the names of two clusters may be one person's
		return e.isAccepted && o.Cluster != earlier.Cluster
	}
	return e.hasSameProgram || e.isAccepted
}

func (o *Owner) isOtherUser(earlier *Owner) bool {
	return o.User != earlier.User && o.User != "" && earlier.User != ""
}

func shareMark(a, b []string) bool {
	return slices.ContainsFunc(a, func(mark string) bool { return slices.Contains(b, mark) })
}

// describeJob names a job of o, which may be nil, in an error.
func (o *Owner) describeJob(name string) string {
	text := fmt.Sprintf("the job %q", name)
	if o != nil && o.User != "" {
		text += fmt.Sprintf(" of user %q", o.User)
	}
	if o != nil && o.Dir != "" {
		text += fmt.Sprintf(" from %q", o.Dir)
	}
	return text
}
