// SPDX-License-Identifier: Apache-2.0

package bundle

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/testing/foreigntest"
)

func TestOnlyOldDigestsAreTrimmed(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	foreigntest.Plant(t, dir, "books.csv")
	old := filepath.Join(dir, strings.Repeat("a", 32))
	err := errors.Join(writeAndTrim(old, nil), os.Chtimes(old, time.Time{}, time.Unix(1, 0)), writeAndTrim(filepath.Join(dir, strings.Repeat("b", 64)), nil))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(old); err == nil {
		t.Error("the old file stays")
	}
}
