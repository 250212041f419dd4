// SPDX-License-Identifier: Apache-2.0

package pausescope

import (
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestCovers(t *testing.T) {
	t.Parallel()
	scope := func(credential, resource string, area uint32) *volleyv1.PauseScope {
		return &volleyv1.PauseScope{Credential: credential, Resource: resource, Areas: []uint32{area}}
	}
	search := scope("a", "search", 1)
	for name, tt := range map[string]struct {
		pause, request *volleyv1.PauseScope
		want           bool
	}{
		"same resource":         {search, scope("a", "search", 2), true},
		"other resource":        {search, scope("a", "code_search", 1), false},
		"other credential":      {search, scope("b", "search", 1), false},
		"unknown, same area":    {search, scope("a", "", 1), true},
		"unknown, other area":   {search, scope("a", "", 2), false},
		"no resource was named": {scope("a", "", 2), search, true},
		"no request of HTTP":    {scope("", "", 1), nil, false},
	} {
		if got := Covers(tt.pause, tt.request); got != tt.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}
