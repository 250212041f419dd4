// SPDX-License-Identifier: Apache-2.0

package taskdisk

import (
	"io/fs"
	"os"
	"strings"
	"testing"
	"time"
)

func TestFillerLosesItsLargestFiles(t *testing.T) {
	t.Parallel()
	d := newFakeDisk(t, 8*mib)
	filler := d.startProcess(1, 0)
	victim := d.startProcess(2, 0)
	d.must(os.Chtimes(d.writeFile(filler.Dir, "input", 6*mib), time.Time{}, filler.began.Add(-time.Second)))
	_, output := statWith(os.Stat, d.writeFile(filler.Dir, "output", 6*mib))
	d.writeFile(filler.Dir, "dump", 5*mib)
	d.writeFile(filler.Dir, "cache", 2*mib)
	d.writeFile(filler.Dir, "log", 100)
	d.writeFile(victim.Dir, "data", 2*mib)
	d.must(os.Symlink(victim.Dir, filler.Dir+"/link"))
	d.left.Bytes = 0
	d.End(filler, true)
	if debt := d.DebtOf(victim); debt != (Debt{}) {
		t.Errorf("the victim owes %v", debt)
	}
	dir, err := os.OpenRoot(filler.Dir)
	d.must(err)
	defer func() { d.must(dir.Close()) }()
	for _, step := range []struct {
		debt          Debt
		largest, left string
	}{
		{d.DebtOf(filler), "dump", "cache input link log output"},
		{Debt{bytes: 100 * mib}, "cache", "input link log output"},
		{Debt{inodes: 100}, "log", "input link output"},
	} {
		largest := step.debt.DeleteLargest(filler, dir, map[uint64]bool{output.Ino: true})
		left, _ := fs.Glob(dir.FS(), "*")
		if largest != step.largest || strings.Join(left, " ") != step.left {
			t.Errorf("deleted %q and left %q, want %+v", largest, left, step)
		}
	}
	_, err = os.Stat(victim.Dir + "/data")
	d.must(err)
	d.left.Bytes = 5 * mib
	if debt := d.DebtOf(filler); debt != (Debt{}) {
		t.Errorf("with room on the disk, the filler owes %v", debt)
	}
}
