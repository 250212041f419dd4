// SPDX-License-Identifier: Apache-2.0

package doctor

import (
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/text/finding"
)

func wantKind(t *testing.T, r Report, kind *finding.Kind) {
	t.Helper()
	if !slices.ContainsFunc(r, func(f Finding) bool { return f.Kind == kind.Name }) {
		t.Errorf("no finding is of the kind %s:\n%v", kind.Name, r)
	}
}

func TestPoorDiskOnlyWarnsEvenIfStrict(t *testing.T) {
	t.Parallel()
	var r Report
	judgeFreeSpace(&r, "data", &syscall.Statfs_t{Bavail: lowFreeBytes - 1, Bsize: 1})
	judgeDisk(&r, "data", "nfs", func(string) ([]time.Duration, error) { return []time.Duration{slowSync}, nil })
	wantKind(t, r, finding.DiskSpaceLow)
	wantKind(t, r, finding.StateOnNetworkDisk)
	wantKind(t, r, finding.CoordinatorSlow)
	FailProblems(r)
	if r.Count(Fail) > 0 || len(ProblemKinds(r)) > 0 {
		t.Errorf("these are no problems of a cluster: %v", r)
	}
}

func TestKindsOfDirectories(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	wantKind(t, Directory(t.Context(), dir), finding.DataDirectoryEmpty)
	if err := os.Mkdir(filepath.Join(dir, "spool"), 0o700); err != nil {
		t.Fatal(err)
	}
	wantKind(t, Directory(t.Context(), dir), finding.DataDirectoryDamaged)
}
