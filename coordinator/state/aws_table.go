// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Bounds of the memory that a runaway script can fill.
const (
	maxAwsKeys       = 10_000
	maxAwsKeysOfUser = 100
	maxAwsRecords    = 1000 // of each kind
)

// AwsEffect says that the settings or the keys of the AWS Batch endpoint have changed.
type AwsEffect struct{}

func (AwsEffect) effect() {}

// AwsTable has the settings, access keys and records of the AWS Batch endpoint. Its messages are replaced, never
// written to, so readers may keep them. It has no secret of a key: those are derived from the key's id.
type AwsTable struct {
	settings *volleyv1.AwsSettings // nil: the defaults
	keys     map[string]*volleyv1.AwsKey
	records  map[volleyv1.ResourceKind]map[string]*volleyv1.AwsRecord
}

func newAwsTable() AwsTable {
	return AwsTable{keys: map[string]*volleyv1.AwsKey{}, records: map[volleyv1.ResourceKind]map[string]*volleyv1.AwsRecord{
		volleyv1.ResourceKind_RESOURCE_KIND_SCHEDULING_POLICY: {}, volleyv1.ResourceKind_RESOURCE_KIND_STACK: {},
	}}
}

// Settings returns what was set, without defaults and with the secrets sealed; nil if nothing was.
func (t *AwsTable) Settings() *volleyv1.AwsSettings { return t.settings }

// Key by id; nil if there is none.
func (t *AwsTable) Key(id string) *volleyv1.AwsKey { return t.keys[id] }

// Keys by time of creation, then by id.
func (t *AwsTable) Keys() []*volleyv1.AwsKey {
	return slices.SortedFunc(maps.Values(t.keys), func(a, b *volleyv1.AwsKey) int {
		return cmp.Or(cmp.Compare(a.GetCreatedAt(), b.GetCreatedAt()), cmp.Compare(a.GetId(), b.GetId()))
	})
}

// Record by kind and name; nil if there is none.
func (t *AwsTable) Record(kind volleyv1.ResourceKind, name string) *volleyv1.AwsRecord {
	return t.records[kind][name]
}

// Records of one kind, by name.
func (t *AwsTable) Records(kind volleyv1.ResourceKind) []*volleyv1.AwsRecord {
	return slices.SortedFunc(maps.Values(t.records[kind]), func(a, b *volleyv1.AwsRecord) int { return cmp.Compare(a.GetName(), b.GetName()) })
}

// AwsKeyEnd returns when a key was revoked or expires, whichever is first, in Unix milliseconds. 0: never.
func AwsKeyEnd(k *volleyv1.AwsKey) int64 {
	if k.GetRevokedAt() != 0 && k.GetExpiresAt() != 0 {
		return min(k.GetRevokedAt(), k.GetExpiresAt())
	}
	return cmp.Or(k.GetRevokedAt(), k.GetExpiresAt())
}

func (t *AwsTable) putSettings(settings *volleyv1.AwsSettings, emit func(Effect)) (Result, error) {
	for _, s := range settings.GetTaskSecrets() {
		if s.GetValue() != "" || len(s.GetSealed()) == 0 {
			return Result{}, fmt.Errorf("AWS settings: %w: the secret %q is not encrypted", ErrInvalid, s.GetName())
		}
	}
	if proto.Size(settings) == 0 {
		settings = nil
	}
	if proto.Equal(settings, t.settings) {
		return Result{Existed: true}, nil
	}
	t.settings = proto.CloneOf(settings)
	emit(AwsEffect{})
	return Result{}, nil
}

// putKey creates a key, or replaces the one with that id.
func (t *AwsTable) putKey(k *volleyv1.AwsKey, now int64, emit func(Effect)) (Result, error) {
	if err := checkAwsKey(k); err != nil {
		return Result{}, err
	}
	switch old := t.keys[k.GetId()]; {
	case proto.Equal(old, k):
		return Result{Existed: true}, nil
	case old.GetRevokedAt() != 0:
		return Result{}, fmt.Errorf("key %s: %w: it was revoked", k.GetId(), ErrConflict)
	case old == nil:
		if err := t.makeRoomForKey(k.GetUser(), now); err != nil {
			return Result{}, err
		}
	}
	t.keys[k.GetId()] = proto.CloneOf(k)
	emit(AwsEffect{})
	return Result{}, nil
}

// makeRoomForKey forgets the keys that ended a day ago, and all that have ended if the table or the user's part
// of it is full. With an error it has changed nothing.
func (t *AwsTable) makeRoomForKey(user string, now int64) error {
	endedBy := func(k *volleyv1.AwsKey, at int64) bool { return AwsKeyEnd(k) != 0 && AwsKeyEnd(k) <= at }
	var valid, ofUser, validOfUser int
	for _, k := range t.keys {
		valid += b2i(!endedBy(k, now))
		ofUser += b2i(k.GetUser() == user)
		validOfUser += b2i(k.GetUser() == user && !endedBy(k, now))
	}
	switch {
	case validOfUser >= maxAwsKeysOfUser:
		return fmt.Errorf("%w: %s has %d keys, which is the most; revoke some with `volley aws key revoke`", ErrConflict, user, validOfUser)
	case valid >= maxAwsKeys:
		return fmt.Errorf("%w: there are %d keys, which is the most; revoke some with `volley aws key revoke`", ErrConflict, valid)
	}
	full := len(t.keys) >= maxAwsKeys
	maps.DeleteFunc(t.keys, func(_ string, k *volleyv1.AwsKey) bool {
		return endedBy(k, now-keepEnded) || endedBy(k, now) && (full || k.GetUser() == user && ofUser >= maxAwsKeysOfUser)
	})
	return nil
}

// revokeKeysOf revokes the keys that end with a certificate, or all keys of a user, whatever their role. op may be
// nil.
func (t *AwsTable) revokeKeysOf(op *journalv1.IdentityRevoke, now int64, emit func(Effect)) {
	if op == nil {
		return
	}
	changed := false
	for id, k := range t.keys {
		if RevokesAwsKey(op, k) {
			k = proto.CloneOf(k)
			k.RevokedAt = max(now, 1)
			t.keys[id], changed = k, true
		}
	}
	if changed {
		emit(AwsEffect{})
	}
}

// RevokesAwsKey reports whether the revocation of an identity ends a key.
func RevokesAwsKey(op *journalv1.IdentityRevoke, k *volleyv1.AwsKey) bool {
	if op.GetRole() == "worker" || op.GetRole() == "coordinator" { // a machine may have the name of a user
		return false
	}
	return k.GetRevokedAt() == 0 && (op.GetSerial() != "" && k.GetSerial() == op.GetSerial() || op.GetSerial() == "" && k.GetUser() == op.GetName())
}

func checkAwsKey(k *volleyv1.AwsKey) error {
	if k.GetId() == "" || k.GetUser() == "" || k.GetRole() == "" {
		return fmt.Errorf("key %q: %w: user %q, role %q", k.GetId(), ErrInvalid, k.GetUser(), k.GetRole())
	}
	return nil
}

func (t *AwsTable) putRecord(r *volleyv1.AwsRecord) (Result, error) {
	ofKind := t.records[r.GetKind()]
	old := ofKind[r.GetName()]
	switch {
	case ofKind == nil || r.GetName() == "":
		return Result{}, fmt.Errorf("record %q of kind %v: %w", r.GetName(), r.GetKind(), ErrInvalid)
	case old == nil && len(ofKind) >= maxAwsRecords:
		return Result{}, fmt.Errorf("%s: %w: there are %d, which is the most; delete some", AwsRecordName(r.GetKind(), r.GetName()), ErrConflict, len(ofKind))
	}
	ofKind[r.GetName()] = proto.CloneOf(r)
	return Result{Existed: proto.Equal(old, r)}, nil
}

func (t *AwsTable) deleteRecord(r *volleyv1.AwsRecord) error {
	if t.Record(r.GetKind(), r.GetName()) == nil {
		return fmt.Errorf("%s: %w", AwsRecordName(r.GetKind(), r.GetName()), ErrNotFound)
	}
	delete(t.records[r.GetKind()], r.GetName())
	return nil
}

// AwsRecordName names a record in an error.
func AwsRecordName(kind volleyv1.ResourceKind, name string) string {
	if kind == volleyv1.ResourceKind_RESOURCE_KIND_STACK {
		return fmt.Sprintf("stack %q", name)
	}
	return fmt.Sprintf("scheduling policy %q", name)
}

// snapshot returns no frame for a cluster that does not use the endpoint.
func (t *AwsTable) snapshot() (frames []*journalv1.SnapshotFrame) {
	if t.settings != nil {
		frames = append(frames, &journalv1.SnapshotFrame{Frame: &journalv1.SnapshotFrame_AwsSettings{AwsSettings: t.settings}})
	}
	for _, k := range t.Keys() {
		frames = append(frames, &journalv1.SnapshotFrame{Frame: &journalv1.SnapshotFrame_AwsKey{AwsKey: k}})
	}
	for _, kind := range slices.Sorted(maps.Keys(t.records)) {
		for _, r := range t.Records(kind) {
			frames = append(frames, &journalv1.SnapshotFrame{Frame: &journalv1.SnapshotFrame_AwsRecord{AwsRecord: r}})
		}
	}
	return frames
}

// restore reads a frame that snapshot has written.
func (t *AwsTable) restore(f *journalv1.SnapshotFrame) (err error) {
	switch m := f.GetFrame().(type) {
	case *journalv1.SnapshotFrame_AwsSettings:
		_, err = t.putSettings(m.AwsSettings, func(Effect) {})
	case *journalv1.SnapshotFrame_AwsKey:
		t.keys[m.AwsKey.GetId()] = m.AwsKey
	case *journalv1.SnapshotFrame_AwsRecord:
		_, err = t.putRecord(m.AwsRecord)
	}
	return err
}

func (t *AwsTable) check() error {
	for id, k := range t.keys {
		if id != k.GetId() {
			return fmt.Errorf("key %q is kept as %q", k.GetId(), id)
		}
		if err := checkAwsKey(k); err != nil {
			return err
		}
	}
	for kind, ofKind := range t.records {
		for name, r := range ofKind {
			if r.GetKind() != kind || r.GetName() != name {
				return fmt.Errorf("%s is kept as %s", AwsRecordName(r.GetKind(), r.GetName()), AwsRecordName(kind, name))
			}
		}
	}
	return nil
}
