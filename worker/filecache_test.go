// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"crypto/sha256"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/testing/waittest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/diskspace"
)

// TestFileCacheYields: files go when no task needs them, and come again for the job's next task.
//
//test:system
func TestFileCacheYields(t *testing.T) {
	t.Parallel()
	for name, cfg := range map[string]Config{
		"above its bound": {FileCacheBytes: 1},
		"on a full disk":  {statDisk: func(string) (diskspace.Free, error) { return diskspace.Free{Bytes: 100 << 20, Inodes: -1}, nil }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			x := &site{t: t, c: newCoordinator(t), dir: t.TempDir(), led: newLedger(t)}
			blobs, gate := filepath.Join(x.dir, "blobs"), filepath.Join(x.dir, "gate")
			ofEarlierProcess := filepath.Join(blobs, strings.Repeat("0", 64)+"-444")
			if err := errors.Join(os.Mkdir(blobs, 0o700), os.WriteFile(ofEarlierProcess, []byte("old"), 0o600)); err != nil {
				t.Fatal(err)
			}
			awaitCached := func(files int) {
				waittest.Until(t, "the cache shrinks", func() bool {
					entries, _ := os.ReadDir(blobs)
					return len(entries) == files
				})
			}
			digest := sha256.Sum256([]byte("data"))
			x.c.blobs[string(digest[:])] = []byte("data")
			cfg.DataDir, cfg.Capacity = x.dir, cpus(1)
			x.r = x.c.start(cfg)
			x.s = x.c.welcomed()
			spec := &volleyv1.JobSpec{
				Run:    "until [ -e " + gate + " ]; do sleep 0.2; done; grep data in && rm in",
				Inputs: []*volleyv1.Input{{Path: "in", Digest: digest[:], Size: 4, Mode: 0o644}},
			}
			lease := x.grant(spec, 1, 1)
			x.s.collect(x.led, true, "start", func() bool { return size(x.led.started, lease) == 1 })
			if n := x.r.agent.sched.releaseIdleJobs(1); n != 0 {
				t.Error("the files of a running task were released")
			}
			awaitCached(1)
			if err := os.WriteFile(gate, nil, 0o600); err != nil {
				t.Fatal(err)
			}
			x.s.collect(x.led, true, "result", func() bool { return x.led.finished(lease) == 1 })
			awaitCached(0)
			if row := x.run(spec, 1)[0]; row.outcome != 0 {
				t.Errorf("the next task: %+v", row)
			}
		})
	}
}
