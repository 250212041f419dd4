// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"slices"
	"testing"
)

func TestPagesSurviveChanges(t *testing.T) {
	t.Parallel()
	self := func(s string) string { return s }
	first, token, err := pageByKey([]string{"a", "b", "c", "d"}, self, pageRequest{MaxResults: new(2)})
	if err != nil || !slices.Equal(first, []string{"a", "b"}) {
		t.Fatalf("first page: %v, %v", first, err)
	}
	for _, items := range [][]string{{"a", "b", "c", "d"}, {"c", "d"}, {"0", "a", "b", "c", "d"}} {
		page, next, err := pageByKey(items, self, pageRequest{MaxResults: new(2), NextToken: token})
		if err != nil || next != "" || !slices.Equal(page, []string{"c", "d"}) {
			t.Errorf("second page of %v: %v, token %q, %v", items, page, next, err)
		}
	}
	if page, _, _ := pageByKey(nil, self, pageRequest{}); page == nil {
		t.Error("an empty page is nil, which is null in JSON")
	}
	for _, r := range []pageRequest{{MaxResults: new(0)}, {MaxResults: new(101)}, {NextToken: "?"}, {NextToken: "abcd"}} {
		if _, _, err := pageByKey([]string{"a"}, self, r); err == nil {
			t.Errorf("%+v is accepted", r)
		}
	}
}
