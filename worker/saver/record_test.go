// SPDX-License-Identifier: Apache-2.0

package saver

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/volley-batch/volley/internal/testing/foreigntest"
)

func TestOnlyDamagedRecordsAreRemoved(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	foreigntest.Plant(t, dir, "notes.txt", "7.3.bak")
	damaged := filepath.Join(dir, "7.3")
	if err := os.WriteFile(damaged, []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	if records, err := readRecords(dir, slog.New(slog.DiscardHandler)); len(records) > 0 || err != nil {
		t.Errorf("got %v, %v", records, err)
	}
	if _, err := os.Stat(damaged); err == nil {
		t.Error("the damaged record stays")
	}
}
