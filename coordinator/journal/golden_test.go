// SPDX-License-Identifier: Apache-2.0

package journal_test

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/coordinator/journal"
)

// The files of a format version are written once. A later program must read them;
// -write-golden is for a new version only, into a folder of its own.
var writeGolden = flag.Bool("write-golden", false, "write testdata/golden/v1 anew")

const goldenDir = "testdata/golden/v1"

// writeGoldenFiles leaves a directory with a snapshot, records of two leaderships
// behind it, and a backup of it.
func writeGoldenFiles(t *testing.T) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "journal")
	j, _ := openLeading(t, journal.RaftConfig{Dir: dir, TrailingRecords: 3})
	commit(t, j, numbered(0, 10)...)
	cut(t, j, "records 0 to 9")
	commit(t, j, numbered(10, 15)...)
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}
	j, _ = openLeading(t, journal.RaftConfig{Dir: dir, TrailingRecords: 3})
	commit(t, j, numbered(15, 20)...)
	var b bytes.Buffer
	if _, err := j.Backup(context.Background(), &b); err != nil {
		t.Fatal(err)
	}
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}
	trim(t, filepath.Join(dir, "raft.db"))
	if err := errors.Join(os.Remove(filepath.Join(dir, "LOCK")), os.RemoveAll(filepath.Join(dir, "LOCK.owner"))); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(goldenDir); err != nil {
		t.Fatal(err)
	}
	copyDir(t, dir, filepath.Join(goldenDir, "journal"))
	if err := os.WriteFile(filepath.Join(goldenDir, "backup"), b.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
}

// TestGolden: a directory and a backup of format version 1 are read, and go on.
func TestGolden(t *testing.T) {
	t.Parallel()
	if *writeGolden {
		writeGoldenFiles(t)
	}
	var want []string
	for _, r := range numbered(10, 20) {
		want = append(want, string(r))
	}
	check := func(dir, node string) {
		t.Helper()
		j, err := journal.OpenRaft(journal.RaftConfig{Dir: dir, NodeID: node})
		if err != nil {
			t.Fatal(err)
		}
		c := &counter{j: j}
		c.until(t, func() bool { return c.leading })
		var got []string
		for _, r := range c.records {
			got = append(got, string(r.Data))
		}
		if d := cmp.Diff(want, got); d != "" || c.snapshot != "records 0 to 9" {
			t.Errorf("snapshot %q, records (-want +got)\n%s", c.snapshot, d)
		}
		if f := j.Stats().Format; f != 1 {
			t.Errorf("format %d", f)
		}
		c.commit(t, 1)
		c.cut(t, "all")
		if err := j.Close(); err != nil {
			t.Fatal(err)
		}
	}
	dir := filepath.Join(t.TempDir(), "journal")
	copyDir(t, filepath.Join(goldenDir, "journal"), dir)
	check(dir, "0")

	backup, err := os.ReadFile(filepath.Join(goldenDir, "backup"))
	if err != nil {
		t.Fatal(err)
	}
	dir = filepath.Join(t.TempDir(), "restored")
	info, err := journal.Restore(dir, "r", "127.0.0.1:7480", bytes.NewReader(backup))
	if err != nil || info.Node != "0" || info.Format != 1 || strings.Join(info.Members, " ") != "0" {
		t.Fatalf("restore: %+v, %v", info, err)
	}
	check(dir, "r")
}
