// SPDX-License-Identifier: Apache-2.0

package inventory

import (
	"bytes"
	"testing"

	"github.com/volley-batch/volley/sharding"
)

func sampleInventory() *Inventory {
	return &Inventory{OtherRows: 300, Parts: map[uint64]Part{
		1 << 63: {Rows: sharding.NewSet(sharding.Run{Count: 2}, sharding.Run{First: 5, Count: 200}), IsPublished: true},
		7:       {Rows: sharding.NewSet(sharding.Run{Count: 9})},
	}}
}

func TestDecodeUndoesEncode(t *testing.T) {
	v, err := Decode(sampleInventory().Encode())
	if err != nil {
		t.Fatal(err)
	}
	if v.PublishedRows() != 502 || !v.HasRows(7, sharding.Run{Count: 9}) || v.HasRows(1<<63, sharding.Run{First: 1, Count: 5}) || v.HasRows(8, sharding.Run{Count: 1}) {
		t.Errorf("decoded as %+v", v)
	}
}

func FuzzDecode(f *testing.F) {
	whole := sampleInventory().Encode()
	for n := range len(whole) + 1 {
		f.Add(whole[:n])
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		v, err := Decode(b)
		if err != nil {
			return
		}
		if again, err := Decode(v.Encode()); err != nil || !bytes.Equal(again.Encode(), v.Encode()) {
			t.Errorf("%x does not keep its meaning: %v", b, err)
		}
	})
}
