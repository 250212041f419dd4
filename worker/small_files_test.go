// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestSmallFilesTravelTogether: one stream has what the worker lacks, and whatever goes wrong in it, the rest comes alone.
func TestSmallFilesTravelTogether(t *testing.T) {
	t.Parallel()
	const files = 20
	type blobs = []*volleyv1.GetBlobsResponse_Blob
	for name, tt := range map[string]struct {
		change    func(blobs) blobs
		err       error
		wantAlone int
	}{
		"all arrive":      {change: func(b blobs) blobs { return b }},
		"one is left out": {change: func(b blobs) blobs { return b[1:] }, wantAlone: 2},
		"one is damaged":  {change: func(b blobs) blobs { b[0].Data = []byte("?"); return b }, wantAlone: 2},
		"each twice":      {change: func(b blobs) blobs { return append(b, b...) }},
		"a cut":           {change: func(b blobs) blobs { return b[:len(b)-2] }, err: status.Error(codes.Unavailable, "gone"), wantAlone: 4},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			x := newSite(t, 1)
			var asked []int
			x.c.mu.Lock()
			x.c.serveBlobs = func(r *volleyv1.GetBlobsRequest, stream volleyv1.BlobService_GetBlobsServer) error {
				x.c.mu.Lock()
				defer x.c.mu.Unlock()
				asked = append(asked, len(r.GetDigests()))
				var all blobs
				for _, digest := range r.GetDigests() {
					all = append(all, &volleyv1.GetBlobsResponse_Blob{Digest: digest, Data: x.c.blobs[string(digest)]})
				}
				if err := stream.Send(&volleyv1.GetBlobsResponse{Blobs: tt.change(all)}); err != nil {
					return err
				}
				return tt.err
			}
			x.c.mu.Unlock()

			for job, edited := range []int{0, 3, 3} {
				spec := &volleyv1.JobSpec{Run: fmt.Sprintf("test $(cat 0) = %d-0 && test $(cat 19) = 0-19 && cmp 19 twin", edited)}
				for i := range files {
					version := 0
					if i < edited {
						version = edited
					}
					spec.Inputs = append(spec.Inputs, x.input(fmt.Sprint(i), fmt.Sprint(version, "-", i), 0o644))
				}
				spec.Inputs = append(spec.Inputs, x.input("twin", "0-19", 0o644))
				number := uint64(job + 1)
				m := jobOf(number, 1, spec)
				m.User = new("")
				x.s.send(&volleyv1.ConnectResponse{Jobs: []*volleyv1.WorkerJob{m}, Grants: []*volleyv1.Grant{{LeaseId: number, Job: number, Attempt: 1, Parallel: 1, Runs: []uint64{0, 1}}}})
				x.s.collect(x.led, true, "result", func() bool { return x.led.finished(number) == 1 })
				if row := x.led.results[number][0]; row.outcome != 0 {
					t.Errorf("job %d: %+v", number, row)
				}
				x.s.send(&volleyv1.ConnectResponse{ForgetJobs: []uint64{number}})
			}
			x.c.mu.Lock()
			defer x.c.mu.Unlock()
			if diff := cmp.Diff([]int{files, 3}, asked); diff != "" || x.c.reads != tt.wantAlone {
				t.Errorf("%d files came alone, want %d; in streams: %s", x.c.reads, tt.wantAlone, diff)
			}
		})
	}
}
