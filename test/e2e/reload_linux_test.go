// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/volley-batch/volley/internal/data/objstore/s3test"
	"github.com/volley-batch/volley/internal/testing/waittest"
)

// reloadWorker returns when the next process has started.
func reloadWorker(c *cluster, name string) {
	c.t.Helper()
	w := c.workers[name]
	before := strings.Count(w.log.String(), "worker started")
	if err := w.cmd.Process.Signal(syscall.SIGHUP); err != nil {
		c.t.Fatal(err)
	}
	waittest.Until(c.t, "the next worker process", func() bool { return strings.Count(w.log.String(), "worker started") > before })
}

// TestReloadWhileStoreHangs: at the reload one task runs, one is in a commit, one waits for its last checkpoint, and one
// for its restore. Each starts once, and their logs reach the store.
func TestReloadWhileStoreHangs(t *testing.T) {
	t.Parallel()
	server := s3test.Start(t)
	server.Bucket("store")
	target, _ := url.Parse(server.Endpoint())
	var hangs atomic.Bool
	var held atomic.Int32 // requests for checkpoints
	back := make(chan struct{})
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if hangs.Load() {
			if !strings.Contains(r.URL.Path, "/output/") {
				held.Add(1)
			}
			select {
			case <-back:
			case <-t.Context().Done():
			}
		}
		httputil.NewSingleHostReverseProxy(target).ServeHTTP(w, r)
	}))
	t.Cleanup(proxy.Close)
	c := newCluster(t)
	c.vars = append(server.Env(), "AWS_ENDPOINT_URL_S3="+proxy.URL)
	c.startCoordinator()
	c.client(t.Context())
	c.startWorker("w", "--cpus", "4", "--store", "s3://store")
	c.write("starts", "")
	c.write("job.yaml", fmt.Sprintf(`array: 3
checkpoint: {}
outputs: [model]
run: |
  echo $VOLLEY_JOB_ID:{index} | tee model checkpoint/step >> %[1]s/starts; echo log of {index}
  until test -e %[1]s/hangs; do sleep 0.2; done
  case {index} in
    1) %[2]s checkpoint commit;;
    2) until test -e %[1]s/back; do sleep 0.2; done;;
  esac
`, c.dir, volley))
	wantRun(c, 0, "submit job.yaml")
	waittest.Until(t, "three tasks", func() bool { return len(c.lines("starts")) == 3 })
	hangs.Store(true)
	c.write("hangs", "")
	wantRun(c, 0, "submit job.yaml --set array=1 --set name=late")
	waittest.Until(t, "three tasks wait for the store", func() bool { return held.Load() >= 3 })
	reloadWorker(c, "w")
	close(back)
	c.write("back", "")
	wantRun(c, 0, "wait 1 2")
	if starts := c.lines("starts"); len(starts) != 4 {
		t.Errorf("tasks have started for %v", starts)
	}
	wantRun(c, 0, "checkpoint get 1:0 last --store s3://store")
	c.stopWorker("w")
	c.startWorker("reader", "--store", "s3://store")
	waittest.Until(t, "the logs in the store", func() bool {
		out, _, _ := c.run(nil, "logs", "1", "--all")
		return strings.Count(out, "log of") == 3
	})
}

// TestOutputsFollowTheirCheckpoint: tasks of each kind write outputs before and after a reload, at which the store is
// missing. They go on in the sandbox of another worker.
func TestOutputsFollowTheirCheckpoint(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	store := filepath.Join(c.dir, "store")
	if err := os.Mkdir(store, 0o700); err != nil {
		t.Fatal(err)
	}
	c.startCoordinator()
	c.client(t.Context())
	c.startWorker("first", "--cpus", "8", "--store", store)
	c.write("steps", "")
	c.write("in.csv", "id\na\nb\n")
	kinds := []struct{ keys, files string }{
		{"sweep: {params: {id: [a, b]}}\noutputs: ['out/{id}']", "out/{id}"},
		{"multiNode: {nodes: 1, ranksPerNode: 2}\noutputs: ['out/{index}']", "out/{index}"},
		{"map: {over: in.csv, shard: {rows: 2}}\noutputs: ['out/{id}']", "out/a out/b"},
	}
	const processes = 5
	for i, kind := range kinds {
		c.submit(c.write(fmt.Sprint("job", i, ".yaml"), fmt.Sprintf(`%[3]s
checkpoint: {}
run: |
  set -e
  if test -e $VOLLEY_CHECKPOINT_DIR/step; then touch out/more; echo 3 | tee -a %[4]s; exit; fi
  mkdir out; echo 1 | tee %[4]s >> %[1]s/steps
  until test -e %[1]s/reloaded; do sleep 0.2; done
  echo 2 | tee -a %[4]s $VOLLEY_CHECKPOINT_DIR/step
  %[2]s checkpoint commit --step 2
  echo 2 >> %[1]s/steps; sleep 600
`, c.dir, volley, kind.keys, kind.files)))
	}
	waittest.Until(t, "the first step", func() bool { return len(c.lines("steps")) == processes })
	if err := os.Rename(store, store+".away"); err != nil {
		t.Fatal(err)
	}
	reloadWorker(c, "first")
	if err := os.Rename(store+".away", store); err != nil {
		t.Fatal(err)
	}
	c.write("reloaded", "")
	waittest.Until(t, "the second step", func() bool { return len(c.lines("steps")) >= 2*processes })
	if steps := c.lines("steps"); slices.Contains(steps[processes:], "1") {
		t.Fatalf("a task has started over: %v", steps)
	}
	c.stopWorker("first")
	c.startWorker("second", "--cpus", "2", "--store", store, "--task-user", "auto")
	for i := range kinds {
		wantRun(c, 0, fmt.Sprint("wait job", i))
		out, errs, _ := c.run(nil, "get", fmt.Sprint("job", i), "--to", fmt.Sprint("got", i), "-o", "name")
		if len(strings.Fields(out)) != 2 {
			t.Errorf("job %d has the outputs %s%s", i, out, errs)
		}
		for name := range strings.FieldsSeq(out) {
			wantContent(t, filepath.Join(c.dir, name), "1\n2\n3\n")
		}
	}
}
