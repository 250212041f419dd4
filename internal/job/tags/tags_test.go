// SPDX-License-Identifier: Apache-2.0

package tags

import (
	"fmt"
	"strings"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func parse(text string) (list []*volleyv1.Tag) {
	for item := range strings.FieldsSeq(text) {
		key, value, _ := strings.Cut(item, "=")
		list = append(list, &volleyv1.Tag{Key: key, Value: value})
	}
	return list
}

func TestChange(t *testing.T) {
	t.Parallel()
	var full string
	for i := range MaxCount {
		full += fmt.Sprintf("k%02d ", i)
	}
	longest := strings.Repeat("é", maxKey) + "=" + strings.Repeat("é", maxValue)
	for _, tt := range []struct{ name, current, add, remove, want, wantError string }{
		{name: "sorted", current: "b=1", add: "c=1 a=1", want: "a=1 b=1 c=1"},
		{name: "replaced", current: "a=1 b=1", add: "a=2", remove: "a b unknown", want: "a=2"},
		{name: "characters, not bytes", add: longest, want: longest},
		{name: "room is made first", current: full, add: "z", remove: "k00", want: full[4:] + "z"},
		{name: "too many", current: full, add: "z", wantError: "it would have 51"},
		{name: "too many at once", add: full + "z", wantError: "51 entries"},
		{name: "no key", add: "=1", wantError: "1 to 128"},
		{name: "long key", add: "x" + longest, wantError: "1 to 128"},
		{name: "long value", add: longest + "x", wantError: "257 characters"},
		{name: "twice", add: "a=1 a=2", wantError: "twice"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			current := parse(tt.current)
			got, err := Change(current, parse(tt.add), strings.Fields(tt.remove))
			if (err != nil) != (tt.wantError != "") || err != nil && !strings.Contains(err.Error(), tt.wantError) || !Equal(got, parse(tt.want)) {
				t.Errorf("got %v, %v", got, err)
			}
			if !Equal(current, parse(tt.current)) {
				t.Errorf("the argument has become %v", current)
			}
		})
	}
}
