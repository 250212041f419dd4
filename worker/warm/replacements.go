// SPDX-License-Identifier: Apache-2.0

package warm

const (
	// spoiltAfter failures in a row get a process replaced. Each replacement in vain makes that four times as many, at
	// most maxBackoffs times, so that bad records which come in runs cost few starts.
	spoiltAfter = 16
	maxBackoffs = 3
	// After maxBarren replacements without any success between them, failures count as they come.
	maxBarren = 3
	// After maxInVain replacements in vain, weak signs are ignored: a few failures at the end of the records, or before a retry.
	maxInVain = 2
)

// Replacements is what has come of replacing the processes of one job in one slot for their failures. It belongs
// to one Session after the other. The zero value has seen none.
type Replacements struct {
	// A replacement counts as in vain until the first answer of a new process is a success.
	inVain, retriesInVain int
	barren                int // since the last success
}

// NoteRetry counts a process that has ended because of Session.IsUnfitForRetry.
func (r *Replacements) NoteRetry() { r.retriesInVain++ }

func (r *Replacements) noteSpoilt() {
	if r.barren == 0 {
		r.inVain++
	}
	r.barren++
}

func (r *Replacements) noteSuccess(isFirstAnswer bool) {
	r.barren = 0
	if isFirstAnswer {
		r.inVain, r.retriesInVain = 0, 0
	}
}

// mayHelp reports whether a new process might do what this one fails. r may be nil.
func (r *Replacements) mayHelp() bool { return r != nil && r.barren < maxBarren }

// failureLimit is at how many failures in a row a process is replaced.
func (r *Replacements) failureLimit() int { return spoiltAfter << (2 * min(r.inVain, maxBackoffs)) }

func (r *Replacements) heedsFewFailures() bool { return r.inVain < maxInVain && r.barren < maxInVain }
