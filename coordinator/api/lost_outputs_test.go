// SPDX-License-Identifier: Apache-2.0

package api

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/volley-batch/volley/coordinator/dispatch/dispatchtest"
	"github.com/volley-batch/volley/coordinator/dispatch/workertest"
	"github.com/volley-batch/volley/internal/data/filelist"
	"github.com/volley-batch/volley/internal/data/objstore"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// resultWithFile stores an output, and lists it in a result.
func (c *cluster) resultWithFile(content string, result []byte) []byte {
	digest := sha256.Sum256([]byte(content))
	var err error
	if c.openStore != nil {
		err = c.api.Blobs.outputs.Put(c.Ctx, digest[:], strings.NewReader(content))
	} else {
		_, err = c.blobs.PutUnsynced([]byte(content))
	}
	if err != nil {
		c.Error(err)
	}
	return filelist.Prepend([]*volleyv1.OutputFile{{Name: "out", Digest: digest[:]}}, result)
}

func TestTasksWithLostOutputsRunAgain(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	objects, err := objstore.OpenDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	c := &cluster{dir: t.TempDir(), openStore: func(context.Context) (objstore.Store, error) { return objects, nil }}
	dispatchtest.New(t, dispatchtest.Config{Serve: c.serve})
	c.Worker(workertest.Options{NodeID: "n", Run: func(task workertest.Task) workertest.Result {
		return workertest.Result{Output: string(c.resultWithFile(fmt.Sprint("model ", task.Index), nil))}
	}})
	spec := array("s", 3)
	spec.Outputs = &volleyv1.Outputs{Files: []string{"out"}}
	runAfter := func(changeErr error, reused uint64, says string) {
		t.Helper()
		plan, err := c.PlanJob(c.Ctx, &volleyv1.PlanJobRequest{Spec: spec})
		if changeErr != nil || err != nil || plan.GetReused() != reused || !strings.Contains(plan.String(), says) {
			t.Fatalf("plan %v, want %d reused and %q: %v, %v", plan, reused, says, changeErr, err)
		}
		job, err := c.SubmitJob(c.Ctx, &volleyv1.SubmitJobRequest{Spec: spec, Reuse: true})
		if err != nil || c.ended(job.GetJobId()).GetCounts().GetSkipped() != reused {
			t.Fatalf("the job does not reuse %d: %v", reused, err)
		}
	}
	runAfter(nil, 0, "")
	runAfter(os.Rename(dir, dir+".away"), 3, "")
	runAfter(os.Rename(dir+".away", dir), 3, "")
	var key string
	for o, err := range objects.List(c.Ctx, "files/") {
		if err != nil {
			t.Fatal(err)
		}
		key = o.Key
	}
	runAfter(objects.Delete(c.Ctx, key), 2, "the outputs of 1 of them are lost")
	runAfter(nil, 3, "")
}

func TestRecordsWithLostOutputsRunAgain(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		shard              uint64
		file, result, want string
		grow               *volleyv1.Grow
	}{
		"single records":      {want: "b"},
		"shards":              {shard: 2, want: "b"},
		"shards with results": {shard: 2, result: `{"sum":1}`, want: "a b"},
		"whole shards":        {shard: 2, file: "out", want: "a b"},
		"growing":             {grow: &volleyv1.Grow{MaxRecords: 9}, want: "b"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			u := newMapUser(t, tt.shard)
			u.result = tt.result
			u.change = func(spec *volleyv1.JobSpec) {
				spec.Outputs, spec.GetSpace().GetMap().Grow = &volleyv1.Outputs{Files: []string{cmp.Or(tt.file, "{line}.out")}}, tt.grow
			}
			u.expect("a b c d", "a b c d", "")
			u.expect("c d a b", "", "")
			digest := sha256.Sum256([]byte("b"))
			u.must(u.blobs.Remove(digest[:]))
			u.expect("a b c d", tt.want, "of them are lost")
			u.expect("a b c d", "", "")
		})
	}
}
