// SPDX-License-Identifier: Apache-2.0

package waittest

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"testing"
	"time"
)

// Patience bounds a wait. Beyond it something hangs: no test may judge how busy the machine is.
const Patience = 5 * time.Minute

// pauseAfter returns the pause after a poll: four times its duration, and longer as the wait goes on. A poll
// may start a process or make a call, and a waiting test should leave the CPUs to others.
func pauseAfter(poll, waited time.Duration) time.Duration {
	least := min(5*time.Millisecond+waited/10, 50*time.Millisecond)
	return min(max(4*poll, least), 500*time.Millisecond)
}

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
	first := time.Now()
	for began := first; !ok(); began = time.Now() {
		select {
		case <-time.After(pauseAfter(time.Since(began), time.Since(first))):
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

// Context ends after twice Patience, which is enough for a whole job, or in the test's cleanup.
func Context(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), 2*Patience)
	t.Cleanup(cancel)
	return ctx
}

// Command is exec.Command for a program whose end the test waits for. The program is killed when
// [Context] ends, and children that hold its output open are given up after Patience.
func Command(t testing.TB, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(Context(t), program, args...)
	cmd.WaitDelay = Patience
	return cmd
}
