// SPDX-License-Identifier: Apache-2.0

package answerstore

import (
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/data/rows"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// crawlLists are the records of an incremental crawl that are fetched in every run. They get no page of an earlier job,
// whatever its age. It is zero for other jobs.
type crawlLists struct {
	filter rows.Filter
	// The job's records are the seeds of its table, and then the added ones.
	seeds uint64
	added []string
}

// listsOf is called in a view. Its result may be used outside.
func listsOf(j *state.Job) crawlLists {
	data := j.Spec.GetSpace().GetMap().GetData()
	if len(data.GetRefetched()) == 0 {
		return crawlLists{}
	}
	return crawlLists{filter: rows.DecodeLists(data.GetRefetched()).Filter, seeds: data.GetRecords(), added: j.AddedRecords()}
}

// hasRecordOf reports whether a caller works on a list. A warm program may have several records at once, and its
// request may be for any of them.
func (l crawlLists) hasRecordOf(caller *volleyv1.Caller) bool {
	size := l.seeds + uint64(len(l.added))
	for _, h := range caller.GetHandouts() { // each task of a crawl has one record
		for i := h.GetFirst(); i < size && i-h.GetFirst() < h.GetCount(); i++ {
			if l.filter.MayContain(l.identityOf(i)) {
				return true
			}
		}
	}
	return false
}

func (l crawlLists) identityOf(i uint64) rows.Identity {
	if i < l.seeds {
		return rows.IdentityOfSeed(i)
	}
	return rows.IdentityOf(l.added[i-l.seeds])
}
