// SPDX-License-Identifier: Apache-2.0

package answerstore

import (
	"math"
	"testing"

	"github.com/volley-batch/volley/internal/data/rows"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestWhoWorksOnAList(t *testing.T) {
	t.Parallel()
	lists := crawlLists{
		filter: rows.NewFilter([]rows.Identity{rows.IdentityOfSeed(1), rows.IdentityOf(`{"url": "/list?page=2"}`)}),
		seeds:  2, added: []string{`{"url":"/item"}`, `{"url":"/list?page=2"}`},
	}
	for _, tt := range []struct {
		first, count uint64
		want         bool
	}{{0, 1, false}, {1, 1, true}, {2, 1, false}, {3, 1, true}, {2, math.MaxUint64, true}, {4, 1, false}, {1, 0, false}} {
		caller := &volleyv1.Caller{Handouts: []*volleyv1.Handout{{First: 0, Count: 1}, {First: tt.first, Count: tt.count}}}
		if got := lists.hasRecordOf(caller); got != tt.want || (crawlLists{}).hasRecordOf(caller) {
			t.Errorf("%d records from %d: got %t", tt.count, tt.first, got)
		}
	}
}
