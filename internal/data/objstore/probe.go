// SPDX-License-Identifier: Apache-2.0

package objstore

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
)

// probePrefix is where Probe writes.
const probePrefix = "volley-probe-"

// Probe checks that a store is writable and honours conditions: some S3-compatible servers silently
// ignore them, and would let two writers both win. It writes and deletes one small object.
//
// The error says which it is: no bucket (ErrNoBucket), credentials that are wrong or may
// only read (ErrDenied), conditions that are ignored or refused (ErrUnsupported).
func Probe(ctx context.Context, s Store) (err error) {
	key := probePrefix + rand.Text()
	if _, err := put(ctx, s, key, "one", Condition{Absent: true}); err != nil && !errors.Is(err, ErrCondition) {
		// ErrCondition: nobody else knows the key, so the first answer was lost.
		return fmt.Errorf("the store cannot be written to%s: %w", readOnlyHint(ctx, s, key, err), err)
	}
	defer func() {
		// Also when the context has ended; a store bounds its own tries.
		if gone := s.Delete(context.WithoutCancel(ctx), key); gone != nil && err == nil {
			err = fmt.Errorf("what was written cannot be deleted: %w", gone)
		}
	}()
	if err := checkConditionEnforced(ctx, s, key, Condition{Absent: true}, "If-None-Match"); err != nil {
		return err
	}
	obj, err := put(ctx, s, key, "two", Condition{})
	if err != nil {
		return fmt.Errorf("write to the store: %w", err)
	}
	if _, err := put(ctx, s, key, "three", Condition{Tag: obj.Tag}); err != nil && !errors.Is(err, ErrCondition) {
		return fmt.Errorf("replace an object under a condition: %w", err)
	}
	// The object has another tag by now.
	return checkConditionEnforced(ctx, s, key, Condition{Tag: obj.Tag}, "If-Match")
}

// checkConditionEnforced checks that the store rejects a Put whose condition is false.
func checkConditionEnforced(ctx context.Context, s Store, key string, cond Condition, header string) error {
	_, err := put(ctx, s, key, "four", cond)
	switch {
	case err == nil:
		return fmt.Errorf("%w: it ignores conditions for writing (%s), so two writers could both win", ErrUnsupported, header)
	case errors.Is(err, ErrCondition):
		return nil
	}
	return fmt.Errorf("write under a condition (%s): %w", header, err)
}

// readOnlyHint returns a remark if the credentials are valid but read-only.
func readOnlyHint(ctx context.Context, s Store, key string, err error) string {
	if !errors.Is(err, ErrDenied) {
		return ""
	}
	body, _, err := s.Get(ctx, key, 0, -1)
	if err == nil {
		body.Close()
	}
	if err == nil || errors.Is(err, ErrNotFound) {
		return ", only read"
	}
	return ""
}

func put(ctx context.Context, s Store, key, text string, cond Condition) (Object, error) {
	return s.Put(ctx, key, strings.NewReader(text), cond)
}
