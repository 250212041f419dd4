// SPDX-License-Identifier: Apache-2.0

package awsstack

import (
	"slices"
	"strings"
	"testing"
)

// The tests with a coordinator are in coordinator/awsbatch/stack_test.go.

// A misspelled type would be taken for text.
func TestShapesAreComplete(t *testing.T) {
	t.Parallel()
	used := map[string]bool{"Rule": true}
	for _, r := range resourceTypes {
		used[r.shape] = true
	}
	for shape := range shapes {
		for _, p := range propertiesOf(shape) {
			kind := strings.TrimPrefix(p.kind, "[]")
			if used[kind] = true; shapes[kind] == "" && !slices.Contains([]string{"", "int", "number", "bool", "map", "json", "unused", "unsupported"}, kind) {
				t.Errorf("%s.%s has the unknown type %q", shape, p.name, kind)
			}
		}
	}
	for shape := range shapes {
		if !used[shape] {
			t.Errorf("nothing has the shape %s", shape)
		}
	}
}

func TestLongGeneratedNamesDiffer(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", 200)
	if a, b := generatedName("s", long+"A"), generatedName("s", long+"B"); a == b || len(a) != maxNameLength {
		t.Errorf("the names are %s and %s", a, b)
	}
}
