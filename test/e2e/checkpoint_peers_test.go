// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"io"
	"net"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/volley-batch/volley/internal/data/objstore/s3test"
)

// counted passes connections on to a server, and counts what comes back.
func counted(t *testing.T, server string) (string, *atomic.Int64) {
	t.Helper()
	out := new(atomic.Int64)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			near, err := l.Accept()
			if err != nil {
				return
			}
			far, err := net.Dial("tcp", server)
			if err != nil {
				_ = near.Close()
				continue
			}
			go func() {
				_, _ = io.Copy(far, near)
				_ = far.Close()
			}()
			go func() {
				_, _ = io.Copy(near, io.TeeReader(far, writes(func(p []byte) { out.Add(int64(len(p))) })))
				_ = near.Close()
			}()
		}
	}()
	return l.Addr().String(), out
}

type writes func([]byte)

func (w writes) Write(p []byte) (int, error) {
	w(p)
	return len(p), nil
}

// TestCheckpointPeers: the tasks of a sweep begin with one model on four workers at once. It
// leaves the store about once: the workers have the rest from each other.
func TestCheckpointPeers(t *testing.T) {
	t.Parallel()
	server := s3test.Start(t)
	bucket, err := url.Parse(server.Bucket("volley"))
	if err != nil {
		t.Fatal(err)
	}
	query := bucket.Query()
	at, out := counted(t, strings.TrimPrefix(query.Get("endpoint"), "http://"))
	query.Set("endpoint", "http://"+at)
	bucket.RawQuery = query.Encode()

	c := newGossips(t, 1)
	c.vars = []string{"VOLLEY_STORE=" + bucket.String(), "AWS_ACCESS_KEY_ID=" + s3test.AccessKey, "AWS_SECRET_ACCESS_KEY=" + s3test.SecretKey}
	names := []string{"w1", "w2", "w3", "w4"}
	for _, name := range names {
		c.worker(name, "--cpus", "1", "--checkpoint-cache", "1GiB")
	}
	c.well(names...)
	const layers = 24 // each large enough for a block of its own
	size := sized[int64](1<<20, 4<<20) * layers
	c.must("run", "--context", "test", c.write("base.yaml", fmt.Sprintf(`name: base
run: |
  cd "$VOLLEY_CHECKPOINT_DIR"
  for i in $(seq %d); do head -c %d /dev/urandom > layer$i; done
  cat layer* | sha256sum > ../sum
  cat ../sum
checkpoint: {}
`, layers, size/layers)))
	want := c.must("logs", "--context", "test", "base")

	before := out.Load()
	c.must("run", "--context", "test", c.write("tune.yaml", `name: tune
array: 4
run: cat "$VOLLEY_CHECKPOINT_DIR"/layer* | sha256sum; sleep 3
checkpoint: {from: base}
`))
	left := out.Load() - before
	for i := range names {
		if got := c.must("logs", "--context", "test", fmt.Sprint("tune:", i)); got != want {
			t.Errorf("task %d has begun with %q, want %q", i, got, want)
		}
	}
	restored := 0
	for _, name := range names {
		for line := range strings.Lines(c.workers[name].log.String()) {
			if strings.Contains(line, "restored a checkpoint") {
				restored++
				t.Logf("%s: %s", name, line)
			}
		}
	}
	t.Logf("%.2f copies have left the store for %d tasks", float64(left)/float64(size), restored)
	// How much they have from each other depends on how busy the machine is. TestHundredBegin
	// holds them to it, in virtual time.
	if restored != len(names) || left < size || left >= int64(len(names))*size {
		t.Errorf("%d bytes have left the store for %d tasks: the model has %d", left, restored, size)
	}
}
