// SPDX-License-Identifier: Apache-2.0

package waittest

import (
	"context"
	"fmt"
	"os"
	"testing"
	"time"
)

// Patience bounds a wait. Beyond it something hangs: no test may judge how busy the machine is.
const Patience = 5 * time.Minute

// The pause between two polls is four times the duration of the last, within these bounds. A poll may
// start a process or make a call, and a waiting test should leave the CPUs to others.
const (
	minPause = 5 * time.Millisecond
	maxPause = 250 * time.Millisecond
)

var errPatience = fmt.Errorf("not within %v", Patience)

// Until polls until ok returns true, and fails the test after Patience. what names the condition.
func Until(t testing.TB, what string, ok func() bool) {
	t.Helper()
	UntilContext(t.Context(), t, what, ok)
}

// UntilContext is Until for a test that has a context of its own. It fails with that, too.
func UntilContext(ctx context.Context, t testing.TB, what string, ok func() bool) {
	t.Helper()
	ctx, cancel := context.WithTimeoutCause(ctx, Patience, errPatience)
	defer cancel()
	for began := time.Now(); !ok(); began = time.Now() {
		select {
		case <-time.After(min(max(4*time.Since(began), minPause), maxPause)):
		case <-ctx.Done():
			t.Fatalf("waited for %s: %v", what, context.Cause(ctx))
		}
	}
}

// File polls until the file exists.
func File(t testing.TB, path string) {
	t.Helper()
	Until(t, path, func() bool { _, err := os.Stat(path); return err == nil })
}
