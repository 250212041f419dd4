// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"bytes"
	"encoding/binary"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

var fullMeta = Meta{
	Format: metaVersion, Role: Worker, Name: "gpu-7", GRPC: "10.1.2.3:7480", HTTP: "10.1.2.3:7481",
	Pool: "gpu", Zone: "eu-west-1a", Spot: true, Devices: 8, Version: "v1.2.3",
}

func TestMeta(t *testing.T) {
	t.Parallel()
	for _, want := range []Meta{fullMeta, {Format: metaVersion, Role: Coordinator}} {
		b, err := want.encode()
		if err != nil {
			t.Fatal(err)
		}
		got, err := decodeMeta(b)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Error(diff)
		}
	}
	// A field of a later program is passed over.
	b, err := fullMeta.encode()
	if err != nil {
		t.Fatal(err)
	}
	got, err := decodeMeta(appendField(b, 200, "later"))
	if err != nil || got != fullMeta {
		t.Errorf("with a later field: %+v, %v", got, err)
	}
	// A later version is shown as what it is.
	got, err = decodeMeta([]byte{9, 1, 2, 3})
	if err != nil || got != (Meta{Format: 9}) {
		t.Errorf("of a later version: %+v, %v", got, err)
	}
}

func TestMetaRefuses(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name string
		meta Meta
		want string
	}{
		{"long", Meta{Role: Worker, Pool: "p", Zone: strings.Repeat("z", 509)}, "at most 512: zone takes 509"},
		{"escape", Meta{Role: Worker, Name: "a\x1b[2J"}, `name "a\x1b[2J"`},
		{"role", Meta{Name: "a"}, `role ""`},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			if _, err := tt.meta.encode(); err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("error %v: want %q", err, tt.want)
			}
		})
	}
	if _, err := (Hint{Devices: strings.Repeat("d", 256)}).encode(); err == nil || !strings.Contains(err.Error(), "devices takes 256") {
		t.Errorf("long hint: %v", err)
	}
	for _, b := range [][]byte{nil, {1, 1}, {1, 1, 200, 'x'}, {1, 8, 10, 1, 2, 3}, {1, 7, 2, 0xff, 0xff}, {1, 8, 9, 255, 255, 255, 255, 255, 255, 255, 255, 1}} {
		if m, err := decodeMeta(b); err == nil {
			t.Errorf("%v: decoded as %+v", b, m)
		}
	}
}

func TestHintAndRecord(t *testing.T) {
	t.Parallel()
	hint := Hint{Leads: true, Term: 1 << 40, Slots: 64, Running: 63, Queued: 5, Load: 999, MemoryFree: 1 << 39, Devices: "H100 8/8", Marks: "abcd\x00\x1b\xff\n"}
	b, err := hint.encode()
	if err != nil {
		t.Fatal(err)
	}
	got, err := decodeHint(b)
	if err != nil || got != hint {
		t.Errorf("hint: %+v, %v", got, err)
	}
	for mark, want := range map[string]bool{"abcd": true, "\x00\x1b\xff\n": true, "bcd\x00": false, "": false} {
		if hint.Marked(mark) != want {
			t.Errorf("mark %q: %v", mark, !want)
		}
	}
	// The largest numbers and all marks leave room for what people read.
	full := Hint{Slots: 1 << 31, Running: 1 << 31, Queued: 1 << 31, Load: 1 << 31, MemoryFree: 1 << 63, Devices: "H100 2/8 free", Marks: strings.Repeat("m", MaxMarks)}
	if _, err := full.encode(); err != nil {
		t.Error(err)
	}
	for _, n := range []int{3, MaxMarks + 4} {
		marks := strings.Repeat("m", n)
		if _, err := (Hint{Marks: marks}).encode(); err == nil {
			t.Errorf("%d bytes of marks are said", n)
		}
		if h, err := decodeHint(appendField([]byte{hintVersion}, 9, marks)); err == nil {
			t.Errorf("%d bytes of marks are heard: %+v", n, h)
		}
	}
	if got, err := decodeHint([]byte{7, 99}); err != nil || got != (Hint{}) {
		t.Errorf("hint of a later version: %+v, %v", got, err)
	}
	records := []record{
		{id: "a", epoch: 3, seq: 9, leaving: true, keys: []uint32{1, 1 << 31}, hint: b},
		{id: "b.c-d_e", epoch: 1 << 63, seq: 1},
	}
	var back []record
	if err := eachRecord(appendState(nil, records), func(r record) { back = append(back, r) }); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(records, back, cmp.AllowUnexported(record{})); diff != "" {
		t.Error(diff)
	}
	s := suspicion{id: "a", epoch: 3, seq: 9, by: "b"}
	if got, err := decodeSuspicion(s.append(nil)); err != nil || got != s {
		t.Errorf("suspicion: %+v, %v", got, err)
	}
}

func TestNames(t *testing.T) {
	t.Parallel()
	id, epoch, err := splitName(memberName("node-1.rack_2", 18446744073709551615))
	if err != nil || id != "node-1.rack_2" || epoch != 18446744073709551615 {
		t.Errorf("%s, %d, %v", id, epoch, err)
	}
	for _, name := range []string{"", "a", "#1", "a#", "a#-1", "a#01", "a#1#2", "a b#1", "a\x1b#1", strings.Repeat("a", maxID+1) + "#1"} {
		if _, _, err := splitName(name); err == nil {
			t.Errorf("%q is a name", name)
		}
	}
}

func FuzzMeta(f *testing.F) {
	b, err := fullMeta.encode()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(b)
	f.Add([]byte{1, 2, 3, 'a', 0x1b, 'b'})
	f.Fuzz(func(t *testing.T, b []byte) {
		m, err := decodeMeta(b)
		if err != nil || m.Format != metaVersion {
			return
		}
		for _, field := range m.fields() {
			if !printable(field.value) {
				t.Errorf("%s %q reaches a terminal", field.name, field.value)
			}
		}
		// What this program could have said it reads back the same.
		if again, err := m.encode(); err == nil {
			if back, err := decodeMeta(again); err != nil || back != m {
				t.Errorf("%+v became %+v, %v", m, back, err)
			}
		}
	})
}

// FuzzHint: whatever is heard is bounded, and said again it is the same.
func FuzzHint(f *testing.F) {
	b, err := Hint{Slots: 4, Devices: "H100", Marks: "abcdefgh"}.encode()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(b)
	f.Add([]byte{hintVersion, 9, 3, 'a', 'b', 'c'})
	f.Add([]byte{hintVersion, 9, 4, 'a', 'b', 'c', 'd', 9, 0, 9, 200, 1})
	f.Fuzz(func(t *testing.T, b []byte) {
		h, err := decodeHint(b)
		if err != nil {
			if h != (Hint{}) {
				t.Errorf("%+v with %v", h, err)
			}
			return
		}
		if len(h.Marks) > MaxMarks || len(h.Marks)%markSize != 0 || !printable(h.Devices) {
			t.Errorf("%+v", h)
		}
		for i := 0; i < len(h.Marks); i += markSize {
			if !h.Marked(h.Marks[i : i+markSize]) {
				t.Errorf("%+v does not have its own mark", h)
			}
		}
		if again, err := h.encode(); err == nil {
			if back, err := decodeHint(again); err != nil || back != h {
				t.Errorf("%+v became %+v, %v", h, back, err)
			}
		}
	})
}

// FuzzMessage feeds a node what a member with the key could send.
func FuzzMessage(f *testing.F) {
	rec := record{id: "x", epoch: 1, seq: 2, hint: []byte{1, 1, 1, 1}}
	f.Add(rec.append([]byte{wireVersion, kindRecord}))
	f.Add(suspicion{id: "x", epoch: 1, seq: 1, by: "y"}.append([]byte{wireVersion, kindSuspicion}))
	f.Add(appendState(nil, []record{rec, {id: "self", epoch: 1, seq: 1 << 60}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		ring, err := NewKeyring(NewKey())
		if err != nil {
			t.Fatal(err)
		}
		n := bareNode(ring)
		whole := bytes.Clone(b)
		d := delegate{n}
		d.NotifyMsg(b)
		d.MergeRemoteState(b, true)
		if !bytes.Equal(b, whole) {
			t.Error("the buffer of the caller was changed")
		}
		for _, m := range n.Members() {
			if !printable(m.Hint.Devices) || !printable(m.SuspectedBy) {
				t.Errorf("%+v reaches a terminal", m)
			}
		}
		if len(n.table.orphans) > maxOrphans || n.broadcasts.NumQueued() > len(b)+1 {
			t.Errorf("%d bytes left %d orphans and %d messages", len(b), len(n.table.orphans), n.broadcasts.NumQueued())
		}
	})
}

func TestOrphansAreBounded(t *testing.T) {
	t.Parallel()
	ring, err := NewKeyring(NewKey())
	if err != nil {
		t.Fatal(err)
	}
	n := bareNode(ring)
	for i := range 10 * maxOrphans {
		n.handleRecord(record{id: "x", epoch: uint64(i), seq: 1})
	}
	if got := len(n.table.orphans); got != maxOrphans {
		t.Errorf("%d records of nobody", got)
	}
	if got := n.broadcasts.NumQueued(); got > maxOrphans {
		t.Errorf("%d messages about nobody", got)
	}
}

// TestStateIsBounded says that lengths in what arrives are not believed.
func TestStateIsBounded(t *testing.T) {
	t.Parallel()
	for _, b := range [][]byte{
		{wireVersion, 5, 1},
		binary.AppendUvarint([]byte{wireVersion}, 1<<63),
		append([]byte{wireVersion}, bytes.Repeat([]byte{0xff}, 20)...),
		{2, 0},
	} {
		if err := eachRecord(b, func(record) {}); err == nil {
			t.Errorf("%v was read", b)
		}
	}
}
