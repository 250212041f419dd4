// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"context"
	"errors"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

// membership is a member with a directory, on the cluster's network.
func (c *cluster) membership(dir, id string, role Role, seeds ...string) *Membership {
	c.t.Helper()
	cfg := c.base
	cfg.ID, cfg.Transport, cfg.Seeds = id, c.net.Transport(), seeds
	cfg.Meta = Meta{Role: role, Name: id}
	if role == Coordinator {
		cfg.Meta.GRPC = id + ":7480"
	}
	m, err := NewMembership(context.Background(), dir, cfg)
	if err != nil {
		c.t.Fatal(err)
	}
	return m
}

func sees(m *Membership, id string) bool {
	return slices.ContainsFunc(m.Members(), func(o Member) bool { return o.ID == id && o.State == Alive })
}

// TestMembership: a member opens with the keys that it is told, and finds the
// others the next time by any one that is left, at new addresses of its own and
// of the coordinator.
func TestMembership(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5)
		coord, worker, other := t.TempDir(), t.TempDir(), t.TempDir()
		m := c.membership(worker, "w", Worker)
		if m.Addr() != "" || m.Node() != nil || m.Keys() != nil {
			t.Error("it gossips without a key")
		}
		if _, err := os.Stat(filepath.Join(worker, addressCacheFile)); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("it has taken notes without a key: %v", err)
		}
		if err := m.Hint(Hint{Slots: 7}); err != nil {
			t.Fatal(err)
		}
		lead := c.membership(coord, "c", Coordinator)
		stay := c.membership(other, "o", Worker)
		for _, x := range []*Membership{lead, stay, m} {
			if err := x.SetKeys(c.keys); err != nil {
				t.Fatal(err)
			}
			x.SetSeeds([]string{lead.Addr()})
		}
		c.until(20*time.Second, "all see each other", func() bool {
			return sees(m, "c") && sees(m, "o") && sees(lead, "w") && sees(stay, "w")
		})
		c.until(20*time.Second, "the hint of before it opened", func() bool {
			return slices.ContainsFunc(lead.Members(), func(o Member) bool { return o.ID == "w" && o.Hint.Slots == 7 })
		})
		if diff := cmp.Diff([]string{"c:7480"}, m.Coordinators()); diff != "" {
			t.Error(diff)
		}
		// Another key: in the file before it is said.
		next := [][]byte{NewKey(), c.keys[0]}
		if err := m.SetKeys(next); err != nil {
			t.Fatal(err)
		}
		ring, err := LoadKeyring(filepath.Join(worker, KeysFile))
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(next, ring.Keys()); diff != "" {
			t.Error(diff)
		}
		if err := m.SetKeys(c.keys); err != nil {
			t.Fatal(err)
		}
		was := m.Node().cfg.Epoch
		shut := func(x *Membership) {
			t.Helper()
			if err := x.Close(true); err != nil {
				t.Error(err)
			}
		}
		shut(m)
		shut(lead)
		if err := m.SetKeys(c.keys); !errors.Is(err, ErrClosed) {
			t.Errorf("keys after the end: %v", err)
		}

		// Both come back elsewhere; what they have in common is the third.
		m, lead = c.membership(worker, "w", Worker), c.membership(coord, "c", Coordinator)
		if m.Node() == nil {
			t.Fatal("it does not open with the keys of its directory")
		}
		if now := m.Node().cfg.Epoch; now <= was {
			t.Errorf("epoch %d after %d", now, was)
		}
		if diff := cmp.Diff([]string{"c:7480"}, m.Coordinators()); diff != "" {
			t.Errorf("at the start: %s", diff)
		}
		c.until(time.Minute, "they find each other", func() bool { return sees(m, "c") && sees(lead, "w") })
		for _, x := range []*Membership{m, lead, stay} {
			shut(x)
		}
		time.Sleep(time.Minute) // of the bubble: memberlist's own goroutines end
	})
}

// TestAnyPort: of two processes of one machine the second takes another port,
// unless it was given this one.
func TestAnyPort(t *testing.T) {
	t.Parallel()
	first, err := newNetTransport(t.Context(), netip.MustParseAddrPort("127.0.0.1:0"), netip.AddrPort{}, nil, false)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = first.Shutdown() }()
	if _, err := newNetTransport(t.Context(), first.advertise, netip.AddrPort{}, nil, false); err == nil {
		t.Error("one port for two")
	}
	second, err := newNetTransport(t.Context(), first.advertise, netip.AddrPort{}, nil, true)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = second.Shutdown() }()
	if second.advertise.Port() == first.advertise.Port() {
		t.Error("one port for two")
	}
}

// TestNoPort: an address that cannot be listened on is an error if it was asked
// for, and a reason to go on without gossip if it was not.
func TestNoPort(t *testing.T) {
	t.Parallel()
	for _, asked := range []bool{true, false} {
		dir := t.TempDir()
		if _, err := CreateKeyring(filepath.Join(dir, KeysFile), NewKey()); err != nil {
			t.Fatal(err)
		}
		m, err := NewMembership(t.Context(), dir, Config{
			ID: "w", Label: "lab", Meta: Meta{Role: Worker}, AnyPort: !asked,
			Bind: netip.MustParseAddrPort("192.0.2.1:7482"), // for documentation: nobody has it
		})
		if asked {
			if !errors.Is(err, ErrPort) {
				t.Errorf("asked for: %v", err)
			}
			continue
		}
		if err != nil {
			t.Fatal(err)
		}
		if m.Addr() != "" || m.Members() != nil {
			t.Errorf("it gossips at %s", m.Addr())
		}
		if err := m.SetKeys([][]byte{NewKey()}); !errors.Is(err, ErrPort) {
			t.Errorf("another try: %v", err)
		}
		if err := m.Close(true); err != nil {
			t.Error(err)
		}
	}
}

// TestNotes: damaged notes are none.
func TestNotes(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), addressCacheFile)
	at := func(s string) netip.AddrPort { return netip.MustParseAddrPort(s) }
	n := addressCache{Epoch: 7}
	if n.update(nil) {
		t.Error("there was nothing to note")
	}
	members := []Member{
		{ID: "w", State: Alive, Addr: at("10.0.0.9:1"), Meta: Meta{Role: Worker}},
		{ID: "me", State: Alive, Self: true, Addr: at("10.0.0.7:1"), Meta: Meta{Role: Worker}},
		{ID: "c", State: Suspect, Addr: at("10.0.0.1:1"), Meta: Meta{Role: Coordinator, GRPC: "c:7480"}},
		{ID: "gone", State: Dead, Addr: at("10.0.0.2:1"), Meta: Meta{Role: Coordinator, GRPC: "gone:7480"}},
	}
	if !n.update(members) || n.update(members) {
		t.Error("news is news once")
	}
	if !n.update(members[:2]) {
		t.Error("a coordinator has gone, and that is no news")
	}
	want := addressCache{Format: addressCacheFormat, Epoch: 7, Members: []string{"10.0.0.9:1"}, Coordinators: []string{"c:7480"}}
	if err := n.write(path); err != nil {
		t.Fatal(err)
	}
	got, err := readAddressCache(path)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	for _, bad := range []string{"", "{", `{"format": 2, "epoch": 1}`, `[]`, "\x00"} {
		if err := os.WriteFile(path, []byte(bad), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := readAddressCache(path); err != nil || got.Epoch != 0 {
			t.Errorf("%q: %v, %v", bad, got, err)
		}
	}
}
