// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"path/filepath"
	"testing"

	"github.com/volley-batch/volley/internal/testing/buildtest"
)

// program builds volley with flags of `go build`.
func program(t *testing.T, flags ...string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "volley")
	if err := buildtest.Build(t.Context(), path, "cmd/volley", flags...); err != nil {
		t.Fatal(err)
	}
	return path
}

// variant links volley under another version, with a setting of the form PACKAGE.VARIABLE=VALUE.
// Changing a constant instead would compile all that imports its package again.
func variant(t *testing.T, version, setting string) string {
	t.Helper()
	return program(t, "-ldflags=-X main.release="+version+" -X github.com/volley-batch/volley/"+setting)
}
