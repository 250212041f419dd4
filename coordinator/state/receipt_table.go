// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"slices"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

// ReceiptTable has the receipts of recent calls, by which a coordinator recognises a call that its predecessor has
// carried out. A receipt is never written to.
type ReceiptTable struct {
	byKey map[string]*journalv1.Receipt
	// oldestFirst is also the order in which they expire.
	oldestFirst []*journalv1.Receipt
}

// Get returns the receipt with a key, or nil.
func (t *ReceiptTable) Get(key string) *journalv1.Receipt { return t.byKey[key] }

func (t *ReceiptTable) add(r *journalv1.Receipt) error {
	if r.GetKey() == "" {
		return fmt.Errorf("receipt: %w: it has no key", ErrInvalid)
	}
	if t.byKey[r.GetKey()] != nil {
		return fmt.Errorf("receipt: %w", ErrExists)
	}
	if t.byKey == nil {
		t.byKey = map[string]*journalv1.Receipt{}
	}
	t.byKey[r.GetKey()] = r
	t.oldestFirst = append(t.oldestFirst, r)
	return nil
}

// forgetExpired takes the time in Unix milliseconds.
func (t *ReceiptTable) forgetExpired(now int64) {
	for len(t.oldestFirst) > 0 && t.oldestFirst[0].GetExpiresAt() <= now {
		delete(t.byKey, t.oldestFirst[0].GetKey())
		t.oldestFirst[0] = nil // the array outlives it
		t.oldestFirst = t.oldestFirst[1:]
	}
}

func (t *ReceiptTable) snapshot() []*journalv1.Receipt { return slices.Clone(t.oldestFirst) }
