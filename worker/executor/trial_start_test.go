// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"testing"

	"github.com/volley-batch/volley/worker/sandbox"
)

func TestMayLackUsers(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name string
		box  *sandbox.Options
		want bool
	}{
		{"no sandbox", nil, false},
		{"one user for all", &sandbox.Options{User: sandbox.User{First: 100, Last: 100}}, false},
		{"a wide range", &sandbox.Options{User: sandbox.User{First: 100, Last: 200}}, false},
		{"a narrow range", &sandbox.Options{User: sandbox.User{First: 100, Last: 108}}, true},
	} {
		if got := mayLackUsers(tc.box, 8); got != tc.want {
			t.Errorf("%s: got %v", tc.name, got)
		}
	}
}
