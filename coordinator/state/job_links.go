// SPDX-License-Identifier: Apache-2.0

package state

import (
	"slices"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

// jobLinks has the dependencies between a job and others. Job embeds it. Most jobs have none, and share noLinks.
type jobLinks struct {
	depends []*journalv1.Depend
	// satisfied has a bit for each of the first depends. It stays set when the dependency is run again.
	satisfied uint64
	// moreSatisfied continues satisfied, as far as bits are set. It is replaced, never written to.
	moreSatisfied []uint64
	dependents    []uint64 // jobs that depend on this one, ascending
	// companions serve the job since its submit or last rerun. The list is replaced, never written to.
	companions []uint64
	// companionError says why the first of them has failed.
	companionError string
}

// noLinks is never written to.
var noLinks = new(jobLinks)

func newJobLinks(depends []*journalv1.Depend, satisfied uint64, dependents []uint64) *jobLinks {
	if len(depends) == 0 && satisfied == 0 && len(dependents) == 0 {
		return noLinks
	}
	return &jobLinks{depends: depends, satisfied: satisfied, dependents: dependents}
}

// clone copies everything that an entry may write to.
func (l *jobLinks) clone() *jobLinks {
	n := newJobLinks(l.depends, l.satisfied, slices.Clone(l.dependents)).withCompanions(l.companions, l.companionError)
	if len(l.moreSatisfied) > 0 {
		n.moreSatisfied = l.moreSatisfied
	}
	return n
}

// dependsPerWord is the number of bits in jobLinks.satisfied.
const dependsPerWord = 64

// isSatisfied reports whether the n-th dependency is.
func (l *jobLinks) isSatisfied(n int) bool {
	if n < dependsPerWord {
		return l.satisfied>>n&1 == 1
	}
	word := n/dependsPerWord - 1
	return word < len(l.moreSatisfied) && l.moreSatisfied[word]>>(n%dependsPerWord)&1 == 1
}

// satisfy marks the n-th dependency as satisfied.
func (l *jobLinks) satisfy(n int) {
	if n < dependsPerWord {
		l.satisfied |= 1 << n
		return
	}
	word := n/dependsPerWord - 1
	more := make([]uint64, max(len(l.moreSatisfied), word+1))
	copy(more, l.moreSatisfied)
	more[word] |= 1 << (n % dependsPerWord)
	l.moreSatisfied = more
}

// withCompanions returns the links with other companions. l may be changed.
func (l *jobLinks) withCompanions(ids []uint64, failure string) *jobLinks {
	if l == noLinks {
		if len(ids) == 0 {
			return l
		}
		l = new(jobLinks)
	}
	l.companions, l.companionError = ids, failure
	return l
}

// withDependent returns the links with one more dependent, which is newer than the others. l may be changed.
func (l *jobLinks) withDependent(id uint64) *jobLinks {
	if l == noLinks {
		l = new(jobLinks)
	}
	if !contains(l.dependents, id) {
		l.dependents = append(l.dependents, id)
	}
	return l
}
