// SPDX-License-Identifier: Apache-2.0

package why

import "fmt"

// StoreUnreadable is in the refusal of a log that may well exist, before the cause.
const StoreUnreadable = "the store cannot be read: "

// NoJob begins the error for a job of which a coordinator knows nothing, in every release. That for a job that has aged
// begins otherwise.
const NoJob = "there is no job"

// OwnedJob is what a refusal says of a job.
type OwnedJob interface {
	GetId() string
	GetName() string
	GetUser() string
	GetGroup() string
}

// Hidden says why a caller may not read a job, and what to do.
func Hidden(j OwnedJob) string {
	readers := j.GetUser()
	if j.GetGroup() != "" {
		readers += ", the group " + j.GetGroup()
	}
	return fmt.Sprintf("job %s (%s) belongs to %s: only %s and operators may read it; ask %s to submit it with `share: all`",
		j.GetId(), j.GetName(), j.GetUser(), readers, j.GetUser())
}

// ReadOnly says why a caller may not change a job, and what to do.
func ReadOnly(j OwnedJob) string {
	others := j.GetUser()
	if j.GetGroup() != "" {
		others += ", a leader of the group " + j.GetGroup()
	}
	return fmt.Sprintf("job %s (%s) belongs to %s: ask %s or an operator to change it", j.GetId(), j.GetName(), j.GetUser(), others)
}

// NameOfOther says that a name which the caller has given is only that of another user's job.
func NameOfOther(j OwnedJob) string {
	return fmt.Sprintf("you have no job named %s; job %s of that name belongs to %s", j.GetName(), j.GetId(), j.GetUser())
}

// NeedsID refuses such a name in a job file, and says what to do.
func NeedsID(j OwnedJob) string {
	return NameOfOther(j) + ": if you mean that one, write its id, " + j.GetId()
}
