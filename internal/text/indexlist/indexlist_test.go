// SPDX-License-Identifier: Apache-2.0

package indexlist

import (
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestDescribe(t *testing.T) {
	t.Parallel()
	var many []*volleyv1.IndexRange
	for i := range uint64(25) {
		many = append(many, &volleyv1.IndexRange{First: 2 * i, Last: 2 * i})
	}
	for _, tt := range []struct {
		ranges []*volleyv1.IndexRange
		size   uint64
		want   string
	}{
		{nil, 10, "the indexes 0 to 9"},
		{[]*volleyv1.IndexRange{{First: 7, Last: 7, Step: 2}}, 1, "only the index 7"},
		{[]*volleyv1.IndexRange{{First: 1, Last: 3, Step: 1}, {First: 10, Last: 30, Step: 10}}, 6, "the indexes 1-3,10-30:10"},
		{many, 25, "the indexes 0,2,4,6,8,10,12,14,16,18,20,22,24,26,28,30,32,34,36,…,48"},
	} {
		if got := Describe(tt.ranges, tt.size); got != tt.want {
			t.Errorf("got %q, want %q", got, tt.want)
		}
	}
}

func TestOfEvent(t *testing.T) {
	t.Parallel()
	for want, e := range map[string]*volleyv1.Event{
		"":      {},
		"0":     {Index: new(uint64(0))},
		"3-9":   {Index: new(uint64(3)), Count: 7},
		"3-9:3": {Index: new(uint64(3)), Count: 3, Indexes: []*volleyv1.IndexRange{{First: 3, Last: 9, Step: 3}}},
	} {
		if got := Format(OfEvent(e)); got != want {
			t.Errorf("%v: got %q, want %q", e, got, want)
		}
	}
}
