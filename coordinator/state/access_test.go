// SPDX-License-Identifier: Apache-2.0

package state

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

// accessScript applies entries about access at given times, checks the
// invariants after each, and reads the state back from a snapshot at its end.
type accessScript struct {
	*testing.T
	st *State
}

func (s *accessScript) apply(at int64, op any) ([]Effect, error) {
	s.Helper()
	a := &journalv1.Access{}
	switch op := op.(type) {
	case *journalv1.TokenCreate:
		a.Op = &journalv1.Access_TokenCreate{TokenCreate: op}
	case *journalv1.TokenUse:
		a.Op = &journalv1.Access_TokenUse{TokenUse: op}
	case *journalv1.TokenRevoke:
		a.Op = &journalv1.Access_TokenRevoke{TokenRevoke: op}
	case *journalv1.IdentityIssue:
		a.Op = &journalv1.Access_IdentityIssue{IdentityIssue: op}
	case *journalv1.IdentityRevoke:
		a.Op = &journalv1.Access_IdentityRevoke{IdentityRevoke: op}
	case *journalv1.GossipKeysSet:
		a.Op = &journalv1.Access_GossipKeys{GossipKeys: op}
	case *journalv1.AccessPurge:
		a.Op = &journalv1.Access_Purge{Purge: op}
	}
	before := accessDump(s.T, s.st)
	_, effects, err := s.st.Apply(&journalv1.Entry{TimeMs: at, Op: &journalv1.Entry_Access{Access: a}})
	if err != nil && !bytes.Equal(before, accessDump(s.T, s.st)) {
		s.Errorf("%v was refused (%v) and has changed the state", op, err)
	}
	if err := s.st.CheckInvariants(); err != nil {
		s.Fatal(err)
	}
	return effects, err
}

func (s *accessScript) must(at int64, op any) []Effect {
	s.Helper()
	effects, err := s.apply(at, op)
	if err != nil {
		s.Fatal(err)
	}
	return effects
}

func (s *accessScript) refused(at int64, op any, want error, text string) {
	s.Helper()
	if _, err := s.apply(at, op); !errors.Is(err, want) || !strings.Contains(err.Error(), text) {
		s.Errorf("error %v, want %v and %q", err, want, text)
	}
}

func accessDump(t *testing.T, st *State) []byte {
	t.Helper()
	p := st.access.snapshot()
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(p)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func newAccessScript(t *testing.T) *accessScript {
	s := &accessScript{t, New()}
	t.Cleanup(func() {
		var b bytes.Buffer
		if err := s.st.Freeze().Write(&b); err != nil {
			t.Fatal(err)
		}
		got, err := Read(&b)
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(accessDump(t, s.st), accessDump(t, got)) {
			t.Error("the snapshot has something else than the state")
		}
	})
	return s
}

func create(id, role, name string, expires int64) *journalv1.TokenCreate {
	return &journalv1.TokenCreate{Id: id, SecretHash: []byte("secret of " + id), Role: role, Name: name, ExpiresAt: expires, CreatedBy: "admin/ann"}
}

func use(id, key, name string, issued int64) *journalv1.TokenUse {
	return &journalv1.TokenUse{
		Id: id, SecretHash: []byte("secret of " + id), KeyHash: []byte(key), Name: name,
		Serial: id + "-" + key, IssuedAt: issued, ExpiresAt: issued + 1000_000,
	}
}

func TestTokenIsUsedOnce(t *testing.T) {
	t.Parallel()
	s := newAccessScript(t)
	s.must(1000, create("a", "worker", "", 60_000))
	s.must(2000, use("a", "k1", "w1", 2000))
	tok := s.st.access.Token("a")
	if tok.Used != 2000 || tok.UsedBy != "worker/w1" {
		t.Errorf("used at %d by %q", tok.Used, tok.UsedBy)
	}
	s.refused(3000, use("a", "k2", "w1", 3000), ErrTokenUsed, "")
	s.refused(3000, use("a", "k2", "w2", 3000), ErrTokenUsed, "")
	// The answer was lost: the same key asks again, under the same name.
	s.must(4000, use("a", "k1", "w1", 4000))
	s.refused(4000, use("a", "k1", "w2", 4000), ErrConflict, "it was used for worker/w1")
	if got := s.st.access.Token("a").Used; got != 2000 {
		t.Errorf("used at %d after a repetition", got)
	}
	s.refused(60_000, use("a", "k1", "w1", 60_000), ErrTokenExpired, "")
	s.refused(5000, &journalv1.TokenRevoke{Id: "a"}, ErrConflict, "revoke that identity")
}

// A stranger hears the same of a token that is not there, is used, revoked or
// expired.
func TestStrangersLearnNothing(t *testing.T) {
	t.Parallel()
	s := newAccessScript(t)
	for _, id := range []string{"live", "used", "revoked"} {
		s.must(1000, create(id, "worker", "", 60_000))
	}
	s.must(1000, create("expired", "worker", "", 2000))
	s.must(3000, use("used", "k", "w1", 3000))
	s.must(3000, &journalv1.TokenRevoke{Id: "revoked"})
	s.must(3000, &journalv1.TokenRevoke{Id: "revoked"})
	for _, id := range []string{"live", "used", "revoked", "expired", "none"} {
		op := use(id, "k", "w1", 4000)
		op.SecretHash = []byte("secret of guess")
		_, err := s.apply(4000, op)
		if err == nil || err.Error() != ErrTokenUnknown.Error() {
			t.Errorf("%s: %v", id, err)
		}
	}
	s.refused(4000, use("used", "k2", "w1", 4000), ErrTokenUsed, "")
	s.refused(4000, use("revoked", "k", "w1", 4000), ErrTokenRevoked, "")
	s.refused(4000, use("expired", "k", "w1", 4000), ErrTokenExpired, "")
}

func TestNamesAreNotTaken(t *testing.T) {
	t.Parallel()
	s := newAccessScript(t)
	for _, id := range []string{"a", "b", "c"} {
		s.must(1000, create(id, "worker", "", 9000_000))
	}
	s.must(1000, create("for-w1", "worker", "w1", 9000_000))
	s.must(1000, create("person", "viewer", "", 9000_000))
	s.must(2000, use("a", "k1", "w1", 2000))
	s.refused(3000, use("b", "k2", "w1", 3000), ErrNameTaken, "worker/w1 has a certificate")
	s.must(3000, use("person", "k3", "w1", 3000)) // another role is another name
	s.refused(3000, use("for-w1", "k4", "w2", 3000), ErrConflict, `for the name "w1"`)
	s.must(4000, use("for-w1", "k4", "w1", 4000)) // whoever made it has decided so
	s.must(5000, &journalv1.IdentityRevoke{Role: "worker", Name: "w1", KeepUntil: 9000_000})
	s.must(7000, use("b", "k5", "w1", 7000)) // a revoked name is free
	s.refused(8000, use("c", "k6", "w1", 8000), ErrNameTaken, "")
	s.must(1100_000, use("c", "k6", "w1", 1100_000)) // its certificate has ended
}

func TestRevocation(t *testing.T) {
	t.Parallel()
	s := newAccessScript(t)
	s.must(1000, create("a", "worker", "", 60_000))
	s.must(2000, use("a", "k", "w1", 2000))
	effects := s.must(5700, &journalv1.IdentityRevoke{Role: "worker", Name: "w1", KeepUntil: 90_000})
	n := IdentityName{"worker", "w1"}
	if len(effects) != 1 || effects[0] != (RevokedEffect{Name: n, At: 5000}) {
		t.Errorf("effects %v", effects)
	}
	if m := s.st.access.Identity(n); m.Revoked != 5000 || s.st.access.Valid(m, s.st.Now()) {
		t.Errorf("revoked at %d, live %v", m.Revoked, s.st.access.Valid(m, s.st.Now()))
	}
	issue := func(at int64) *journalv1.IdentityIssue {
		return &journalv1.IdentityIssue{Role: "worker", Name: "w1", Serial: "s2", IssuedAt: at, ExpiresAt: at + 1000}
	}
	s.refused(5800, issue(5000), ErrConflict, "revoked already")
	s.must(5900, issue(6000))
	if m := s.st.access.Identity(n); !s.st.access.Valid(m, s.st.Now()) || m.Revoked != 5000 || m.TokenID != "a" {
		t.Errorf("after a renewal: %+v", m)
	}
	effects = s.must(6500, &journalv1.IdentityRevoke{Serial: "s2", KeepUntil: 7000})
	if len(effects) != 1 || effects[0] != (RevokedEffect{Serial: "s2"}) {
		t.Errorf("effects %v", effects)
	}
	if s.st.access.Valid(s.st.access.Identity(n), s.st.Now()) {
		t.Error("live with a revoked certificate")
	}
	again := issue(7000)
	again.FromSerial = "s2"
	s.refused(6700, again, ErrConflict, "the previous one is revoked")
	// One who never came by a token: the admin that was made with the cluster.
	s.must(6700, &journalv1.IdentityRevoke{Role: "admin", Name: "first", KeepUntil: 8000})
	serials, names := s.st.access.Revocations()
	if len(serials) != 1 || len(names) != 2 || names[IdentityName{"admin", "first"}] != 6000 {
		t.Errorf("%v, %v", serials, names)
	}
	s.refused(6700, &journalv1.IdentityRevoke{Role: "admin"}, ErrInvalid, "")
}

func TestPurgeForgetsWhatHasEnded(t *testing.T) {
	t.Parallel()
	s := newAccessScript(t)
	const day = keepEnded
	s.must(1000, create("used", "worker", "", 10*day))
	s.must(1000, create("expired", "worker", "", 2000))
	s.must(1000, create("live", "worker", "", 20*day))
	s.must(2000, use("used", "k", "w1", 2000)) // until 1,002,000
	s.must(2000, &journalv1.IdentityRevoke{Serial: "x", KeepUntil: 3 * day})
	s.must(2000, &journalv1.IdentityRevoke{Role: "admin", Name: "first", KeepUntil: 4 * day})
	if n := s.st.access.CountEnded(2000 + day); n != 0 {
		t.Errorf("%d have ended too early", n)
	}
	for _, tt := range []struct {
		at                       int64
		tokens, members, serials int
	}{
		{2000 + day, 3, 2, 1},
		{2001 + day, 2, 2, 1},
		{3*day + 1, 2, 1, 0},
		{4*day + 1, 2, 0, 0},
		{10*day + 1, 1, 0, 0}, // not before its end: the key may come again until then
	} {
		s.must(tt.at, &journalv1.AccessPurge{})
		if a := &s.st.access; len(a.tokens) != tt.tokens || len(a.identities) != tt.members || len(a.revokedSerials) != tt.serials {
			t.Errorf("at %d: %d tokens, %d members, %d serials", tt.at, len(a.tokens), len(a.identities), len(a.revokedSerials))
		}
		if n := s.st.access.CountEnded(tt.at); n != 0 {
			t.Errorf("at %d: %d are left", tt.at, n)
		}
	}
}

func TestRefusedTokens(t *testing.T) {
	t.Parallel()
	s := newAccessScript(t)
	s.must(1000, create("a", "worker", "", 60_000))
	s.refused(1000, create("a", "worker", "", 60_000), ErrConflict, "")
	s.refused(1000, create("", "worker", "", 60_000), ErrInvalid, "")
	s.refused(1000, create("b", "", "", 60_000), ErrInvalid, "")
	s.refused(2000, create("b", "worker", "", 2000), ErrInvalid, "expired")
	s.refused(2000, &journalv1.TokenRevoke{Id: "b"}, ErrNotFound, "")
	s.refused(2000, use("a", "k", "", 2000), ErrInvalid, "")
	s.refused(2000, nil, ErrUnknownEntry, "")
}

func TestGossipKeys(t *testing.T) {
	t.Parallel()
	s := newAccessScript(t)
	key := func(b byte) *journalv1.GossipKey {
		return &journalv1.GossipKey{Key: bytes.Repeat([]byte{b}, gossipKeySize), CreatedAt: int64(b)}
	}
	set := func(revision uint64, keys ...*journalv1.GossipKey) *journalv1.GossipKeysSet {
		return &journalv1.GossipKeysSet{Revision: revision, Keys: keys}
	}
	if rev, keys := s.st.access.GossipKeys(); rev != 0 || keys != nil {
		t.Errorf("at first: revision %d, %d keys", rev, len(keys))
	}
	s.refused(1000, set(2, key(1)), ErrConflict, "changed 0 times")
	s.refused(1000, set(1), ErrInvalid, "0 gossip keys: must be 1 to 4")
	effects := s.must(1000, set(1, key(1)))
	if len(effects) != 1 || effects[0] != (GossipKeysEffect{Revision: 1}) {
		t.Errorf("effects %v", effects)
	}
	// Of two that change the same, one is told.
	s.must(1000, set(2, key(1), key(2)))
	s.refused(1000, set(2, key(1), key(3)), ErrConflict, "changed 2 times")
	s.refused(1000, set(3, key(1), key(2), key(1)), ErrInvalid, "key 3 is there twice")
	s.refused(1000, set(3, key(1), key(2), key(3), key(4), key(5)), ErrInvalid, "5 gossip keys")
	short := set(3, &journalv1.GossipKey{Key: []byte("short")})
	s.refused(1000, short, ErrInvalid, "key 1 has 5 bytes")
	s.must(1000, set(3, key(2), key(1)))
	if rev, keys := s.st.access.GossipKeys(); rev != 3 || len(keys) != 2 || keys[0].GetCreatedAt() != 2 {
		t.Errorf("at last: revision %d, %v", rev, keys)
	}
}

// TestEarlierGroups: a new token leaves the older certificates of its name valid, with their groups.
func TestEarlierGroups(t *testing.T) {
	t.Parallel()
	s := newAccessScript(t)
	join := func(at int64, id string, groups, leads []string) {
		token := create(id, "submitter", "bob", at+1000)
		token.Groups, token.Leads = groups, leads
		s.must(at, token)
		s.must(at, use(id, "key", "bob", at))
	}
	renew := func(at int64, groups ...string) {
		s.must(at, &journalv1.IdentityIssue{Role: "submitter", Name: "bob", Serial: "renewed", IssuedAt: at, ExpiresAt: at + 1000_000, Groups: groups})
	}
	check := func(want EarlierGroups) {
		t.Helper()
		got := s.st.access.Identity(IdentityName{"submitter", "bob"}).Earlier
		if !slices.Equal(got.Groups, want.Groups) || !slices.Equal(got.Leads, want.Leads) || got.Until != want.Until {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
	vision, speech := []string{"vision"}, []string{"speech"}
	join(1000, "a", vision, nil)
	join(2000, "b", speech, speech)
	check(EarlierGroups{vision, nil, 1001_000})
	renew(3000, "vision")
	check(EarlierGroups{vision, nil, 1003_000})
	join(4000, "c", []string{"speech", "vision"}, nil)
	check(EarlierGroups{speech, speech, 1003_000})
	s.must(5000, &journalv1.IdentityRevoke{Role: "submitter", Name: "bob"})
	join(6000, "d", speech, nil)
	check(EarlierGroups{})
	join(7000, "e", vision, nil)
	renew(8000, "vision")
	check(EarlierGroups{speech, nil, 1006_000})
}
