// SPDX-License-Identifier: Apache-2.0

package state

import (
	"bytes"
	"errors"
	"testing"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

func applyReceipt(s *State, key string, now, expiresAt int64) error {
	receipt := &journalv1.Receipt{Key: key, Response: []byte(key), ExpiresAt: expiresAt}
	_, _, err := s.Apply(&journalv1.Entry{TimeMs: now, Op: &journalv1.Entry_Receipt{Receipt: receipt}})
	return err
}

func TestReceiptsLastThroughASnapshotUntilTheyExpire(t *testing.T) {
	t.Parallel()
	s := New()
	if err := errors.Join(applyReceipt(s, "early", 1, 100), applyReceipt(s, "late", 2, 200)); err != nil {
		t.Fatal(err)
	}
	var snapshot bytes.Buffer
	if err := s.Freeze().Write(&snapshot); err != nil {
		t.Fatal(err)
	}
	s, err := Read(&snapshot)
	if err != nil {
		t.Fatal(err)
	}
	if err := applyReceipt(s, "early", 3, 300); !errors.Is(err, ErrExists) {
		t.Errorf("a second receipt for a key: %v", err)
	}
	if err := applyReceipt(s, "", 3, 300); !errors.Is(err, ErrInvalid) {
		t.Errorf("a receipt without a key: %v", err)
	}
	if err := applyReceipt(s, "last", 100, 400); err != nil {
		t.Fatal(err)
	}
	for key, want := range map[string]string{"early": "", "late": "late", "last": "last"} {
		if got := string(s.Receipts().Get(key).GetResponse()); got != want {
			t.Errorf("the receipt %s has %q, want %q", key, got, want)
		}
	}
}
