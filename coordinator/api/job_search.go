// SPDX-License-Identifier: Apache-2.0

package api

import (
	"cmp"
	"iter"
	"math"
	"slices"
	"strings"

	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// jobSearch finds the jobs of one page of ListJobs. It reads only the jobs of the name, the user or
// the states that are asked for, whichever are fewest. In the order of submission it also begins at
// the cursor and stops when the page is full. In the order of ending it skips blocks of jobs by their times.
type jobSearch struct {
	req *volleyv1.ListJobsRequest
	who request.Caller
	// order is that of the cursors; after is nil for the first page.
	order string
	after *cursor
	limit int

	// found are the first matches so far, at most limit, in order.
	found []cursor
	// readUpTo is the last job of the last step; 0 before the first.
	readUpTo uint64
}

// jobsPerSearchStep bounds the jobs of one state, user or name that a search reads in one view: about a
// millisecond.
const jobsPerSearchStep = 4096

// searchMore reads at most maxJobs more of each sequence of candidates, and reports whether the page is
// complete. The state may change between two steps; each job is judged once.
func (s *jobSearch) searchMore(st *state.State, maxJobs int) (complete bool) {
	var end uint64 // where the first sequence was cut off; 0: none was
	isBeyondEnd := func(id uint64) bool { return end != 0 && id != end && (id > end) == s.req.GetAscending() }
	for _, ids := range s.candidates(st) {
		read := 0
		for id := range ids {
			j := st.Job(id)
			c := cursor{s.order, s.sortTime(j), id}
			if isBeyondEnd(id) || s.isAfterPage(c) && s.bySubmission() {
				break
			}
			if !s.isBeforePage(c) && !s.isAfterPage(c) && matchesList(s.req, j, c.at) && mayMatch(st, s.who, s.req, j) {
				at, _ := slices.BinarySearchFunc(s.found, c, s.compare)
				s.found = slices.Insert(s.found[:min(len(s.found), s.limit-1)], at, c)
			}
			if read++; read == maxJobs {
				end = id
				break
			}
		}
	}
	s.found, s.readUpTo = slices.DeleteFunc(s.found, func(c cursor) bool { return isBeyondEnd(c.id) }), end
	return end == 0 || len(s.found) == s.limit && s.bySubmission()
}

// candidates returns disjoint sequences of jobs that have all matches among them. Each goes by
// number, in the direction of the listing.
func (s *jobSearch) candidates(st *state.State) []iter.Seq[uint64] {
	index := st.JobIndex()
	sets := []*sharding.Set{index.All()}
	if user := s.req.GetUser(); user != "" {
		sets[0] = index.OfUser(user)
	}
	fewest := sets[0].Len()
	if states := slices.Compact(slices.Sorted(slices.Values(s.indexedStates()))); len(states) > 0 {
		var inStates []*sharding.Set
		n := uint64(0)
		for _, wanted := range states {
			inStates = append(inStates, index.InState(wanted))
			n += index.InState(wanted).Len()
		}
		if n < fewest {
			sets, fewest = inStates, n
		}
	}
	from := s.start()
	if name := s.req.GetName(); name != "" && !strings.HasSuffix(name, "*") && !s.req.GetIgnoreCase() && uint64(len(st.JobsNamed(name))) < fewest {
		return []iter.Seq[uint64]{idsBeyond(st.JobsNamed(name), from, s.req.GetAscending())}
	}
	var list []iter.Seq[uint64]
	for _, set := range sets {
		list = append(list, s.walkBlocks(index, set, from))
	}
	return list
}

// walkBlocks iterates over the jobs of a set beyond from, without the blocks that have nothing for the page.
func (s *jobSearch) walkBlocks(index *state.JobIndex, set *sharding.Set, from uint64) iter.Seq[uint64] {
	beyond, lastOfBlock := set.Below, uint64(0)
	if s.req.GetAscending() {
		beyond, lastOfBlock = set.Above, state.JobsPerBlock-1
	}
	return func(yield func(uint64) bool) {
		var skipped bool
		visit := func(id uint64) bool {
			from, skipped = id-id%state.JobsPerBlock+lastOfBlock, s.maySkipRestOfBlock(index, id)
			return !skipped && yield(id)
		}
		for skipped = true; skipped; {
			skipped = false
			beyond(from)(visit)
		}
	}
}

func (s *jobSearch) maySkipRestOfBlock(index *state.JobIndex, id uint64) bool {
	if s.req.GetSort() != volleyv1.JobSort_JOB_SORT_STOPPED {
		return false
	}
	times := index.StopTimes(id)
	if states := s.req.GetStates(); len(states) == 0 || !taskEnded(slices.Min(states)) {
		times.Earliest = 0 // the time of jobs that have not ended
	}
	if s.req.GetAscending() {
		return s.isAfterPage(cursor{at: times.Earliest, id: id}) || s.isBeforePage(cursor{at: times.Latest, id: math.MaxUint64})
	}
	return s.isAfterPage(cursor{at: times.Latest, id: id}) || s.isBeforePage(cursor{at: times.Earliest})
}

func (s *jobSearch) isBeforePage(c cursor) bool { return s.after != nil && s.compare(c, *s.after) <= 0 }

func (s *jobSearch) isAfterPage(c cursor) bool {
	return len(s.found) == s.limit && s.compare(c, s.found[s.limit-1]) > 0
}

// indexedStates returns the states under which the index has the jobs of the requested states.
func (s *jobSearch) indexedStates() []volleyv1.JobState {
	states := slices.Clone(s.req.GetStates())
	switch {
	case !s.req.GetAwsStates():
	case slices.Contains(states, volleyv1.JobState_JOB_STATE_PENDING):
		states = append(states, volleyv1.JobState_JOB_STATE_RUNNABLE, volleyv1.JobState_JOB_STATE_STARTING, volleyv1.JobState_JOB_STATE_RUNNING)
	case slices.Contains(states, volleyv1.JobState_JOB_STATE_RUNNABLE):
		states = append(states, volleyv1.JobState_JOB_STATE_STARTING)
	}
	return states
}

// start returns the number beyond which the next step reads.
func (s *jobSearch) start() uint64 {
	switch {
	case s.readUpTo != 0:
		return s.readUpTo
	case s.after != nil && s.bySubmission():
		return s.after.id
	case s.req.GetAscending():
		return 0
	default:
		return math.MaxUint64
	}
}

// bySubmission reports whether the jobs are sorted as their numbers are.
func (s *jobSearch) bySubmission() bool {
	return s.req.GetSort() != volleyv1.JobSort_JOB_SORT_STARTED && s.req.GetSort() != volleyv1.JobSort_JOB_SORT_STOPPED
}

func (s *jobSearch) sortTime(j *state.Job) int64 {
	switch s.req.GetSort() {
	case volleyv1.JobSort_JOB_SORT_STARTED:
		return j.Started
	case volleyv1.JobSort_JOB_SORT_STOPPED:
		if s.req.GetAwsStates() {
			return j.AWSStoppedAt()
		}
		return j.Stopped
	default:
		return j.Created
	}
}

func (s *jobSearch) compare(a, b cursor) int {
	if !s.req.GetAscending() {
		a, b = b, a
	}
	return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.id, b.id))
}

// idsBeyond iterates over the numbers of an ascending list that are above from, or backward over
// those below it.
func idsBeyond(ids []uint64, from uint64, ascending bool) iter.Seq[uint64] {
	at, found := slices.BinarySearch(ids, from)
	if ascending {
		if found {
			at++
		}
		return slices.Values(ids[at:])
	}
	return func(yield func(uint64) bool) {
		for _, id := range slices.Backward(ids[:at]) {
			if !yield(id) {
				return
			}
		}
	}
}
