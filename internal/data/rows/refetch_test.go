// SPDX-License-Identifier: Apache-2.0

package rows

import (
	"testing"
)

func TestForbidsReuse(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		row               string
		forbids, onlyList bool
	}{
		{`{"add": ["/a"], "reuse": false}`, true, true},
		{`{ "reuse" : "false" }`, true, true},
		{`{"reuse": false, "price": 3}`, true, false},
		{`{"add": ["/a"]}`, false, false},
		{`{"reuse": true}`, false, false},
		{`{"reuse": null}`, false, false},
		{`{"reuse": false, "reuse": true}`, false, false},
		{`{"licence": {"reuse": false}}`, false, false},
		{`{"text": "\"reuse\": false"}`, false, false},
		{`reuse`, false, false},
		{``, false, false},
	} {
		forbids := ForbidsReuse([]byte(tt.row))
		onlyList := IsOnlyList([]byte(tt.row))
		if forbids != tt.forbids || onlyList != tt.onlyList {
			t.Errorf("%s: forbids reuse: %t, is only a list: %t", tt.row, forbids, onlyList)
		}
	}
}

func TestFilter(t *testing.T) {
	t.Parallel()
	const others = 20_000
	for _, tt := range []struct{ members, mostMistakes int }{{0, 0}, {1, 0}, {1000, 1}, {100_000, 40}} {
		var members []Identity
		for i := range tt.members {
			members = append(members, IdentityOfSeed(uint64(others+i)))
		}
		f := NewFilter(members)
		for _, id := range members {
			if !f.MayContain(id) {
				t.Fatalf("one of %d members is missing", tt.members)
			}
		}
		mistakes := 0
		for i := range uint64(others) {
			if f.MayContain(IdentityOfSeed(i)) {
				mistakes++
			}
		}
		if mistakes > tt.mostMistakes || len(f) > maxFilterBytes {
			t.Errorf("%d members: %d bytes, and %d others are taken for members", tt.members, len(f), mistakes)
		}
	}
}

func TestListsAreDecoded(t *testing.T) {
	t.Parallel()
	id := IdentityOfSeed(1)
	got := DecodeLists(Lists{Filter: NewFilter([]Identity{id}), Expected: 300}.Encode())
	if got.Expected != 300 || !got.MayContain(id) || got.MayContain(IdentityOfSeed(2)) {
		t.Errorf("got %v", got)
	}
	for _, empty := range [][]byte{Lists{}.Encode(), {0x80}} {
		if got := DecodeLists(empty); got.Expected != 0 || got.MayContain(id) {
			t.Errorf("%v: got %v", empty, got)
		}
	}
}
