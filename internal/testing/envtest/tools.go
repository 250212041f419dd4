// SPDX-License-Identifier: Apache-2.0

package envtest

import (
	"os"
	"testing"
)

// Missing ends a test that lacks a tool. It skips the test, but fails it if the variable CI is set,
// so that no test drops out of CI unnoticed. The reason says how to get the tool.
func Missing(tb testing.TB, reason ...any) {
	tb.Helper()
	if os.Getenv("CI") != "" {
		tb.Fatal(reason...)
	}
	tb.Skip(reason...)
}

// GroupVariable names the group of tests that test/tiers runs. It is empty under plain `go test`.
const GroupVariable = "VOLLEY_TEST_GROUP"

// RefuseQuickTier fails a test that runs in `make test`, which promises to do without what the test needs.
func RefuseQuickTier(tb testing.TB, needed string) {
	tb.Helper()
	if os.Getenv(GroupVariable) == "quick" {
		tb.Fatalf("this test needs %s: mark it with //test:system", needed)
	}
}
