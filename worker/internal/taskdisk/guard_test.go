// SPDX-License-Identifier: Apache-2.0

package taskdisk

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/volley-batch/volley/worker/diskspace"
)

const mib = 1 << 20

// fakeDisk has real files, and a free space that follows writeFile.
type fakeDisk struct {
	*Guard
	t     *testing.T
	left  diskspace.Free
	kills []string
}

func newFakeDisk(t *testing.T, bytes int64) *fakeDisk {
	t.Helper()
	d := &fakeDisk{t: t, left: diskspace.Free{Bytes: bytes, Inodes: -1}}
	d.Guard = New(Config{Dir: t.TempDir(), MinBytes: mib, Stat: func(string) (diskspace.Free, error) { return d.left, nil }, OnShortage: func() {}})
	d.Look()
	return d
}

func (d *fakeDisk) startProcess(job uint64, limit int64) *Process {
	tmp := d.t.TempDir()
	p := &Process{
		Job: job, LimitBytes: limit, Dir: d.t.TempDir(), IsInput: func(path string) bool { return path == "input" },
		PID: func() int { return 0 }, TmpDir: func(int) string { return tmp }, Kill: func(reason string) { d.kills = append(d.kills, reason) },
	}
	d.Begin(p)
	return p
}

func (d *fakeDisk) writeFile(dir, name string, bytes int64) string {
	content := make([]byte, bytes)
	_, _ = rand.Read(content) // a file system may compress
	path := filepath.Join(dir, name)
	d.must(os.WriteFile(path, content, 0o600))
	d.left.Bytes -= bytes
	return path
}

func (d *fakeDisk) must(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

func TestBlameOutlastsTheFilesForAWhile(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := newFakeDisk(t, 2*mib)
		filler := d.startProcess(1, 0)
		victim := d.startProcess(2, 0)
		survivor := d.startProcess(3, 0)
		dump := d.writeFile(filler.TmpDir(0), "dump", 2*mib)
		d.Look()
		d.must(os.Remove(dump))
		d.left.Bytes = 2 * mib
		got := [4]Blame{d.End(filler, true), d.End(victim, true), d.End(d.startProcess(4, 0), true)}
		<-time.After(2 * blameLasts)
		got[3] = d.End(survivor, true)
		if want := [4]Blame{Itself, OtherTask, Nobody, Nobody}; got != want {
			t.Errorf("filler, victim, newcomer and survivor: %v, want %v", got, want)
		}
	})
}

func TestLimitCountsWhatTheTaskHasWritten(t *testing.T) {
	t.Parallel()
	d := newFakeDisk(t, 100*mib)
	p := d.startProcess(1, 3*mib/2)
	input := d.writeFile(p.Dir, "input", 2*mib)
	d.must(os.Chtimes(input, time.Time{}, p.began.Add(-time.Second)))
	d.must(os.Symlink(input, p.Dir+"/symlink"))
	d.must(os.Link(d.writeFile(p.Dir, "model", mib), p.Dir+"/link"))
	d.Look()
	if len(d.kills) > 0 {
		t.Fatalf("killed within its limit: %q", d.kills)
	}
	d.writeFile(p.TmpDir(0), "cache", mib)
	d.Look()
	if len(d.kills) != 1 || !strings.Contains(d.kills[0], "resources.disk is 1.5 MiB") {
		t.Errorf("kills above its limit: %q", d.kills)
	}
}
