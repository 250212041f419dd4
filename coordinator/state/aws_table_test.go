// SPDX-License-Identifier: Apache-2.0

package state

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// applyAws applies an entry at a time, and reports whether it had an AwsEffect.
func applyAws(t *testing.T, s *State, at int64, op proto.Message, want error) bool {
	t.Helper()
	e := &journalv1.Entry{TimeMs: at}
	switch op := op.(type) {
	case *volleyv1.AwsSettings:
		e.Op = &journalv1.Entry_AwsSettingsPut{AwsSettingsPut: op}
	case *volleyv1.AwsKey:
		e.Op = &journalv1.Entry_AwsKeyPut{AwsKeyPut: op}
	case *volleyv1.AwsRecord:
		e.Op = &journalv1.Entry_AwsRecordPut{AwsRecordPut: op}
	case *journalv1.IdentityRevoke:
		e.Op = &journalv1.Entry_Access{Access: &journalv1.Access{Op: &journalv1.Access_IdentityRevoke{IdentityRevoke: op}}}
	}
	_, effects, err := s.Apply(e)
	if !errors.Is(err, want) {
		t.Fatalf("%v: %v, want %v", e, err, want)
	}
	return slices.Contains(effects, Effect(AwsEffect{}))
}

func TestAwsTableSurvivesASnapshot(t *testing.T) {
	t.Parallel()
	s := New()
	if applyAws(t, s, 1, &volleyv1.AwsSettings{}, nil) || len(s.aws.snapshot()) > 0 || s.Format() != BaseFormat {
		t.Error("the default settings have changed the state")
	}
	settings := &volleyv1.AwsSettings{Account: "000000000001", TaskSecrets: []*volleyv1.Secret{{Name: "S", Sealed: []byte{1}}}}
	key := &volleyv1.AwsKey{Id: "K", User: "ann", Role: "viewer", RevokedAt: 1}
	stack := &volleyv1.AwsRecord{Kind: volleyv1.ResourceKind_RESOURCE_KIND_STACK, Name: "s", Json: "{}"}
	for _, op := range []proto.Message{settings, key} {
		if !applyAws(t, s, 1, op, nil) || applyAws(t, s, 1, op, nil) {
			t.Errorf("%v: want an effect the first time only", op)
		}
	}
	applyAws(t, s, 1, stack, nil)
	applyAws(t, s, 1, &volleyv1.AwsSettings{TaskSecrets: []*volleyv1.Secret{{Name: "S", Value: "plain"}}}, ErrInvalid)
	applyAws(t, s, 1, &volleyv1.AwsKey{Id: "K", User: "ann", Role: "viewer"}, ErrConflict)
	applyAws(t, s, 1, &volleyv1.AwsKey{Id: "L"}, ErrInvalid)
	applyAws(t, s, 1, &volleyv1.AwsRecord{Kind: volleyv1.ResourceKind_RESOURCE_KIND_JOB, Name: "j"}, ErrInvalid)

	frozen := s.Freeze()
	applyAws(t, s, 2, &volleyv1.AwsSettings{}, nil)
	var snapshot bytes.Buffer
	if err := frozen.Write(&snapshot); err != nil {
		t.Fatal(err)
	}
	read, err := Read(&snapshot)
	if err != nil {
		t.Fatal(err)
	}
	if a := read.Aws(); !proto.Equal(a.Settings(), settings) || !proto.Equal(a.Key("K"), key) || !proto.Equal(a.Record(stack.GetKind(), "s"), stack) {
		t.Errorf("the snapshot has %v", a.snapshot())
	}
}

func TestRevocationEndsAwsKeys(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		revoke *journalv1.IdentityRevoke
		want   []string
	}{
		{&journalv1.IdentityRevoke{Role: "submitter", Name: "ann"}, []string{"own", "service"}},
		{&journalv1.IdentityRevoke{Serial: "1"}, []string{"own"}},
		{&journalv1.IdentityRevoke{Role: "worker", Name: "ann"}, nil},
		{&journalv1.IdentityRevoke{Role: "viewer", Name: "cy"}, nil},
	} {
		s := New()
		applyAws(t, s, 1000, &volleyv1.AwsKey{Id: "own", User: "ann", Role: "submitter", Serial: "1"}, nil)
		applyAws(t, s, 1000, &volleyv1.AwsKey{Id: "service", User: "ann", Role: "viewer"}, nil)
		applyAws(t, s, 1000, &volleyv1.AwsKey{Id: "other", User: "bob", Role: "submitter", Serial: "2"}, nil)
		effect := applyAws(t, s, 2000, tt.revoke, nil)
		var got []string
		for _, k := range s.Aws().Keys() {
			if k.GetRevokedAt() == 2000 {
				got = append(got, k.GetId())
			}
		}
		if !slices.Equal(got, tt.want) || effect != (len(got) > 0) {
			t.Errorf("%v revokes %v (effect: %t), want %v", tt.revoke, got, effect, tt.want)
		}
	}
}

func TestEndedAwsKeysMakeRoom(t *testing.T) {
	t.Parallel()
	s := New()
	key := func(id, user string, expires int64) *volleyv1.AwsKey {
		return &volleyv1.AwsKey{Id: id, User: user, Role: "viewer", ExpiresAt: expires}
	}
	applyAws(t, s, 1, key("bob", "bob", 10), nil)
	for i := range maxAwsKeysOfUser {
		applyAws(t, s, 1, key(fmt.Sprint(i), "ann", int64(10+i)), nil)
	}
	applyAws(t, s, 9, key("more", "ann", 0), ErrConflict)
	applyAws(t, s, 10, key("more", "ann", 0), nil)
	if a := s.Aws(); a.Key("0") != nil || a.Key("1") == nil || a.Key("bob") == nil {
		t.Error("want only ann's expired key to be forgotten")
	}
	applyAws(t, s, keepEnded+1000, key("later", "cy", 0), nil)
	if keys := s.Aws().Keys(); len(keys) != 2 {
		t.Errorf("a day later there are %v", keys)
	}
}
