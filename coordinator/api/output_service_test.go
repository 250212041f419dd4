// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/dispatch/dispatchtest"
	"github.com/volley-batch/volley/coordinator/dispatch/workertest"
	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/forward"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/data/filelist"
	"github.com/volley-batch/volley/internal/data/objstore"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestOutputsStayWhileShown: the content of an output is kept before its result is reported, and while any job has
// that result, also in a blob.
func TestOutputsStayWhileShown(t *testing.T) {
	t.Parallel()
	const tasks = packedOutputs/state.MaxOutput + 1
	c := newCluster(t, engine.Options{})
	c.api.Blobs.sweeper.Close() // it would be faster than Collect
	spec := array("s", tasks)
	spec.Outputs = &volleyv1.Outputs{Files: []string{"model.pt"}}
	first := c.submit(spec)
	var digests [tasks + 1][]byte // the last belongs to no result
	for i := range digests {
		var err error
		if digests[i], err = c.blobs.PutUnsynced(fmt.Append(nil, "model ", i)); err != nil {
			t.Fatal(err)
		}
	}
	wantCollected := func(when string, want int) {
		t.Helper()
		if n, err := c.api.Blobs.Collect(c.Ctx, time.Now().Add(time.Hour)); n != want || err != nil {
			t.Fatalf("%s: %d blobs were removed, want %d: %v", when, n, want, err)
		}
	}
	read := func(job string, digest []byte) (string, error) {
		stream, err := volleyv1.NewOutputServiceClient(c.Conn).ReadOutput(c.Ctx, &volleyv1.ReadOutputRequest{JobId: job, Digest: digest, Offset: 2})
		if err != nil {
			return "", err
		}
		m, err := stream.Recv()
		return string(m.GetData()), err
	}
	remove := func(job string) {
		if _, err := c.DeleteJobs(c.Ctx, &volleyv1.DeleteJobsRequest{JobIds: []string{job}}); err != nil {
			t.Fatal(err)
		}
	}
	wantCollected("before the results", 0)
	largest := `{"a":"` + strings.Repeat("x", state.MaxOutput-8) + `"}`
	c.Worker(workertest.Options{NodeID: "n", Run: func(task workertest.Task) workertest.Result {
		return workertest.Result{Output: string(filelist.Prepend([]*volleyv1.OutputFile{{Name: "a \"b\"\n\n", Digest: digests[task.Index]}}, []byte(largest)))}
	}})
	c.ended(first)
	if _, err := read(first, digests[tasks]); status.Code(err) != codes.NotFound {
		t.Errorf("a blob that is no output: %v", err)
	}
	wantCollected("after the results", 1)
	if n, err := c.api.Outputs.Pack(c.Ctx, nil); n == 0 || err != nil {
		t.Fatalf("%d bytes were packed: %v", n, err)
	}
	second, err := c.SubmitJob(c.Ctx, &volleyv1.SubmitJobRequest{Spec: spec, Reuse: true})
	if err != nil {
		t.Fatal(err)
	}
	remove(first)
	wantCollected("after reuse", 0)
	list, _ := c.results(&volleyv1.ListResultsRequest{JobId: second.GetJobId()})
	file := list[3].GetFiles()[0]
	if got, err := read(second.GetJobId(), file.GetDigest()); got != "del 3" || file.GetName() != "a \"b\"\n\n" || list[3].GetOutput() != largest {
		t.Errorf("the reused output %q has %q: %v", file.GetName(), got, err)
	}
	if backup, err := c.api.Outputs.Digests(c.Ctx); len(backup) != tasks+1 {
		t.Errorf("a backup has %d blobs: %v", len(backup), err)
	}
	remove(second.GetJobId())
	wantCollected("without jobs", tasks+1)
}

// TestOutputsInObjectStore: workers get them from there, other coordinators do not, and they go with their job.
func TestOutputsInObjectStore(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c := &cluster{dir: t.TempDir(), openStore: func(context.Context) (objstore.Store, error) { return objstore.OpenDir(dir) }}
	dispatchtest.New(t, dispatchtest.Config{Serve: c.serve})
	c.api.Blobs.sweeper.Close() // it would be faster than Collect
	spec, digest := single("s"), sha256.Sum256([]byte("model"))
	spec.Outputs = &volleyv1.Outputs{Files: []string{"model.pt"}}
	job := c.submit(spec)
	if err := c.api.Blobs.outputs.Put(c.Ctx, digest[:], strings.NewReader("model")); err != nil {
		t.Fatal(err)
	}
	collectAndRead := func(ctx context.Context, when string, want codes.Code) {
		t.Helper()
		if _, err := c.api.Blobs.Collect(c.Ctx, time.Now().Add(6*time.Hour)); err != nil {
			t.Fatal(err)
		}
		stream, err := c.files.GetBlob(ctx, &volleyv1.GetBlobRequest{Digest: digest[:]})
		if err == nil {
			_, err = stream.Recv()
		}
		if status.Code(err) != want {
			t.Errorf("%s: got %v, want %v", when, err, want)
		}
	}
	collectAndRead(c.Ctx, "before the result", codes.OK)
	c.Worker(workertest.Options{NodeID: "n", Run: func(workertest.Task) workertest.Result {
		return workertest.Result{Output: string(filelist.Prepend([]*volleyv1.OutputFile{{Name: "model.pt", Digest: digest[:]}}, nil))}
	}})
	c.ended(job)
	collectAndRead(c.Ctx, "after the result", codes.OK)
	collectAndRead(forward.Here(c.Ctx), "for another coordinator", codes.NotFound)
	if _, err := c.DeleteJobs(c.Ctx, &volleyv1.DeleteJobsRequest{JobIds: []string{job}}); err != nil {
		t.Fatal(err)
	}
	collectAndRead(c.Ctx, "without the job", codes.NotFound)
}

func TestPutOutputs(t *testing.T) {
	t.Parallel()
	for _, hasStore := range []bool{false, true} {
		c := &cluster{dir: t.TempDir()}
		if hasStore {
			dir := t.TempDir()
			c.openStore = func(context.Context) (objstore.Store, error) { return objstore.OpenDir(dir) }
		}
		dispatchtest.New(t, dispatchtest.Config{Serve: c.serve})
		c.submit(single("first"))
		put := func(files ...*volleyv1.PutOutputsRequest_File) error {
			_, err := volleyv1.NewOutputServiceClient(c.Conn).PutOutputs(c.Ctx, &volleyv1.PutOutputsRequest{Job: 1, Files: files})
			return err
		}
		var files []*volleyv1.PutOutputsRequest_File
		for _, content := range []string{"one", "", "two", "one"} {
			digest := sha256.Sum256([]byte(content))
			files = append(files, &volleyv1.PutOutputsRequest_File{Digest: digest[:], Data: []byte(content)})
		}
		wantStatus(t, put(&volleyv1.PutOutputsRequest_File{Data: []byte("one")}), codes.InvalidArgument, "files[0].digest")
		wantStatus(t, put(&volleyv1.PutOutputsRequest_File{Digest: files[0].GetDigest(), Data: []byte("six")}), codes.InvalidArgument, "does not match")
		if err := errors.Join(put(), put(files...)); err != nil {
			t.Fatal(err)
		}
		for _, f := range files {
			if got, err := c.api.Blobs.ReadBundleBlob(c.Ctx, f.GetDigest()); err != nil || string(got) != string(f.GetData()) {
				t.Errorf("store: %t: got %q, want %q: %v", hasStore, got, f.GetData(), err)
			}
		}
	}
}
