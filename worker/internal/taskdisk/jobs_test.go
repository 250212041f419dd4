// SPDX-License-Identifier: Apache-2.0

package taskdisk

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/diskspace"
)

func TestWhichJobIsAFiller(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		holding
		want bool
	}{
		"it has all":                      {holding{own: 900, largest: 900, lost: 900, reserve: 64}, true},
		"one of two":                      {holding{own: 400, largest: 500, lost: 900, reserve: 64}, true},
		"something else took the space":   {holding{own: 200, largest: 200, lost: 900, reserve: 64}, false},
		"it took the last of it":          {holding{own: 50, largest: 850, lost: 50, reserve: 64}, false},
		"the disk was nearly full before": {holding{own: 20, largest: 20, lost: 20, reserve: 64}, false},
	} {
		if got := tt.isFiller(); got != tt.want {
			t.Errorf("%s: %v, want %v", name, got, tt.want)
		}
	}
}

// leaveFile runs a task that leaves a file behind.
func (d *fakeDisk) leaveFile(job uint64, bytes int64) string {
	d.Jobs.NoteTasks(job, 1)
	parent := filepath.Join(d.cfg.Dir, strconv.FormatUint(job, 10))
	d.must(os.MkdirAll(parent, 0o700))
	dir, err := os.MkdirTemp(parent, "")
	d.must(err)
	defer d.Look()
	return d.writeFile(dir, "result", bytes)
}

func TestEndedTasksFillADiskTogether(t *testing.T) {
	t.Parallel()
	d := newFakeDisk(t, 5*mib)
	var seen *volleyv1.DiskRoom
	if news, isUrgent := d.Jobs.TakeNews(&seen); news.GetBytes() != 4*mib || isUrgent {
		t.Errorf("at first: %v, urgent: %v", news, isUrgent)
	}
	d.Look()
	if news, _ := d.Jobs.TakeNews(&seen); news != nil {
		t.Error("news without a change")
	}
	for range 3 {
		d.leaveFile(7, mib)
	}
	d.leaveFile(8, mib+mib/8) // the last straw
	news, isUrgent := d.Jobs.TakeNews(&seen)
	if len(news.GetFillers()) != 1 || news.GetBytes() != 0 || !isUrgent {
		t.Fatalf("when full: %v, urgent: %v", news, isUrgent)
	}
	if f := news.GetFillers()[0]; f.GetJob() != 7 || f.GetTasks() != 3 || f.GetBytes()/mib != 3 {
		t.Errorf("the filler is %v", f)
	}
	d.left.Bytes = 4 * mib
	d.Look()
	if news, isUrgent := d.Jobs.TakeNews(&seen); len(news.GetFillers()) > 0 || !isUrgent {
		t.Errorf("with room again: %v, urgent: %v", news, isUrgent)
	}
}

func TestWhatCountsForAJob(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		fill     func(d *fakeDisk)
		isFiller bool
	}{
		"logs": {func(d *fakeDisk) {
			d.cfg.LogBytes = func() map[uint64]int64 { return map[uint64]int64{7: 2 * mib} }
			d.left.Bytes = 0
		}, true},
		"inodes": {func(d *fakeDisk) {
			d.left.Inodes = diskspace.MinInodes + 100
			d.Look()
			dir := filepath.Dir(d.leaveFile(7, 0))
			for n := range diskspace.MinInodes / 2 {
				d.writeFile(dir, strconv.Itoa(n), 0)
				d.left.Inodes--
			}
		}, true},
		"cached inputs": {func(d *fakeDisk) {
			d.must(os.Link(d.leaveFile(7, mib), filepath.Join(d.cfg.Dir, "cached")))
			d.left.Bytes = 0
		}, false},
		"files of others": {func(d *fakeDisk) { d.left.Bytes = 0 }, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := newFakeDisk(t, 3*mib)
			d.leaveFile(7, 10)
			tt.fill(d)
			d.Look()
			if news, _ := d.Jobs.TakeNews(new(*volleyv1.DiskRoom)); (len(news.GetFillers()) > 0) != tt.isFiller {
				t.Errorf("got %v", news)
			}
		})
	}
}

func TestOnlyTheLatestJobsAreRemembered(t *testing.T) {
	t.Parallel()
	var js Jobs
	for job := range uint64(3 * rememberedJobs) {
		js.NoteTasks(job+2, 1)
		js.NoteTasks(1, 1)
	}
	busy := js.findUse(1).tasks
	if old := js.findUse(2).tasks; busy != 3*rememberedJobs || old != 0 {
		t.Errorf("the busy job has %d tasks and the old one %d", busy, old)
	}
}

func TestJobIsNamedBeforeItsTaskIsReported(t *testing.T) {
	t.Parallel()
	d := newFakeDisk(t, 6*mib)
	d.leaveFile(7, 10)
	p := d.startProcess(7, 0)
	d.Jobs.NoteTasks(7, 1)
	p.Dir = filepath.Join(d.cfg.Dir, "7", "running")
	d.must(os.Mkdir(p.Dir, 0o700))
	d.writeFile(p.Dir, "result", 3*mib)
	d.Look()
	d.End(p, false)
	if news, _ := d.Jobs.TakeNews(new(*volleyv1.DiskRoom)); len(news.GetFillers()) != 1 {
		t.Errorf("got %v", news)
	}
}

func TestJobThatHasTakenHalfOfTheRoom(t *testing.T) {
	t.Parallel()
	for _, hasEnded := range []bool{true, false} {
		d := newFakeDisk(t, 6*mib)
		d.leaveFile(7, 10)
		p := d.startProcess(7, 0)
		d.Jobs.NoteTasks(7, 1)
		if hasEnded {
			d.leaveFile(7, 3*mib)
		} else {
			p.Dir = filepath.Join(d.cfg.Dir, "7", "running")
			d.must(os.Mkdir(p.Dir, 0o700))
			d.writeFile(p.Dir, "temporary", 3*mib)
			d.Look()
		}
		news, _ := d.Jobs.TakeNews(new(*volleyv1.DiskRoom))
		if found := news.GetFillers(); (len(found) > 0) != hasEnded || (hasEnded && found[0].GetTasks() != 2) {
			t.Errorf("the writer has ended: %v; got %v", hasEnded, news)
		}
	}
}
