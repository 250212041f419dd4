// SPDX-License-Identifier: Apache-2.0

package retention

import (
	"context"
	"log/slog"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/volley-batch/volley/internal/testing/foreigntest"
	"github.com/volley-batch/volley/worker/output"
)

func TestListOfManyForgottenJobsIsWrittenRarely(t *testing.T) {
	t.Parallel()
	cfg := Config{Dir: t.TempDir(), Logger: slog.New(slog.DiscardHandler)}
	synctest.Test(t, func(t *testing.T) {
		open := func() *Cleaner {
			c, err := Open(cfg)
			if err != nil {
				t.Fatal(err)
			}
			return c
		}
		wantSaved := func(when string, want int) {
			t.Helper()
			synctest.Wait()
			if got := len(open().forgotten); got != want {
				t.Errorf("%s the file has %d jobs, want %d", when, got, want)
			}
		}
		c := open()
		c.Forget(0, "0")
		wantSaved("after the first", 1)
		for n := 1; n < 1000; n++ {
			c.Forget(uint64(n), strconv.Itoa(n))
		}
		wantSaved("right after many more", 1)
		time.Sleep(2 * minSavePause)
		wantSaved("after the pause", 1000)
		c.Keep(7)
		wantSaved("when a job is needed again", 999)
	})
}

func TestDeletedJobLeavesEarlierFilesOfItsNumber(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	foreigntest.Plant(t, dir, "work/1/0.1/model.pt")
	logs, err := output.Open(dir+"/output", output.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = logs.Close() }()
	c, err := Open(Config{Dir: dir, Work: dir + "/work", Output: logs, Removed: func(context.Context, []uint64) {}, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	c.SetCluster("next")
	c.RemoveNow(t.Context(), []uint64{1})
}
