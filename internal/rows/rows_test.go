// SPDX-License-Identifier: Apache-2.0

package rows

import (
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestRoundTrip(t *testing.T) {
	t.Parallel()
	want := []Entry{{Record: 1 << 31, Text: []byte(`{"label":"cat"}`)}, {Record: 0, Text: []byte{}}, {Record: 7, Failed: true, Text: []byte("exit code 1")}}
	var b []byte
	for _, e := range want {
		b = Append(b, e)
	}
	for _, w := range want {
		for cut := range len(Append(nil, w)) {
			if _, _, err := Cut(b[:cut]); !errors.Is(err, ErrDamaged) {
				t.Errorf("%d bytes of %+v: %v", cut, w, err)
			}
		}
		got, rest, err := Cut(b)
		if diff := cmp.Diff(w, got); diff != "" || err != nil {
			t.Fatalf("%v (-want +got)\n%s", err, diff)
		}
		b = rest
	}
}
