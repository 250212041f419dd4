// SPDX-License-Identifier: Apache-2.0

package tablefolder

import "testing"

func TestSharedHomeGivesNoTableOfAnotherUserOrName(t *testing.T) {
	t.Parallel()
	o := Options{JobName: "ask", Owner: Owner{User: "ann", Dir: "/copy"}, SharesHome: func(*Owner) bool { return true }}
	for _, tc := range []struct {
		job, user string
		want      bool
	}{{"ask", "ann", true}, {"ask", "bob", false}, {"other", "ann", false}} {
		if got := o.isOwner(tc.job, &Owner{User: tc.user, Dir: "/p"}); got != tc.want {
			t.Errorf("%+v: got %t", tc, got)
		}
	}
}
