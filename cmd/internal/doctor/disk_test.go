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
	judgeDisk(&r, "data", mount{fs: "fuse"}, func(string) ([]time.Duration, error) { return []time.Duration{slowSync}, nil })
	wantKind(t, r, finding.DiskSpaceLow)
	wantKind(t, r, finding.StateOnNetworkDisk)
	wantKind(t, r, finding.CoordinatorSlow)
	FailProblems(r)
	if r.Count(Fail) > 0 || len(ProblemKinds(r)) > 0 {
		t.Errorf("these are no problems of a cluster: %v", r)
	}
}

// TestWhichDisksAreSafe has the cases of "NFS and Lustre" in docs/reference/cluster.md.
func TestWhichDisksAreSafe(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		mount        mount
		warns, fails int
	}{
		"a local disk":     {mount: mount{fs: "ext4"}},
		"NFS":              {mount: mount{"nfs", []string{"rw", "hard", "softreval"}}},
		"NFS without lock": {mount: mount{"nfs", []string{"hard", "nolock"}}},
		"Lustre":           {mount: mount{fs: "lustre"}},
		"soft":             {mount: mount{"nfs", []string{"rw", "soft"}}, warns: 1},
		"softerr":          {mount: mount{"nfs", []string{"softerr"}}, warns: 1},
		"SMB":              {mount: mount{fs: "cifs"}, warns: 1},
		"sshfs":            {mount: mount{fs: "fuse"}, warns: 1},
		"memory":           {mount: mount{fs: "tmpfs"}, fails: 1},
	} {
		var r Report
		judgeDisk(&r, "data", tt.mount, func(string) ([]time.Duration, error) { return nil, nil })
		if r.Count(Warn) != tt.warns || r.Count(Fail) != tt.fails {
			t.Errorf("%s: %v", name, r)
		}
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
