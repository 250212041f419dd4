// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"os"
	"path/filepath"
	"testing"
)

// addDays runs a job for each key from 1 on, and returns what the table has then.
func (l *forgetfulLab) addDays(days uint64) records {
	all := records{}
	for day := range days {
		all[day+1] = 1
		l.run(records{day + 1: 1}, true)
	}
	return all
}

func TestBundleOnlySparesReads(t *testing.T) {
	t.Parallel()
	l := newForgetfulLab(t, t.TempDir())
	own := filepath.Join(l.to, runFolder, bundleName+".old")
	l.writeFile(own, nil)
	all := l.addDays(8)
	l.waitForVersions()
	l.run(records{8: 1}, true)
	cache := new(RunCache)
	runs, err := readRuns(t.Context(), &Options{To: l.to, RunCache: cache})
	l.must(err)
	if unbundled := len(cache.files) - len(cache.bundleOf(l.to).files); len(runs) != 8 || unbundled > maxUnbundled+1 {
		t.Errorf("%d runs took %d reads", len(runs), unbundled)
	}

	oldest := runs[len(runs)-1].files[0].path
	content := l.readFile(oldest)
	l.must(os.Truncate(oldest, 40))
	if j := l.submit(all, true); j.history.UnknownRows != 1 {
		t.Errorf("the bundle stands in for a run that was changed: %+v", j.history)
	}
	l.writeFile(oldest, content)
	l.must(os.Truncate(bundlePath(l.to), 40))
	if j := l.run(records{1: 1}, true); len(j.computed) > 0 {
		t.Errorf("%v ran again", j.computed)
	}
	l.wantRecords(all)

	l.run(all, false)
	if left, _ := filepath.Glob(bundlePath(l.to) + "*"); len(left) != 1 || left[0] != own {
		t.Errorf("a table of one run has %v", left)
	}
}
