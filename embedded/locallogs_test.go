// SPDX-License-Identifier: Apache-2.0

package embedded

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/client"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Output that is not in the directory comes from the coordinator, one rank after the other.
func TestLogsOfRanksOnOtherNodes(t *testing.T) {
	t.Parallel()
	in := open(t, Config{Dir: shortDir(t), Worker: true})
	id := submit(t, in, &volleyv1.JobSpec{
		Name: "a", Run: "echo rank $RANK", MultiNode: &volleyv1.MultiNode{Nodes: 1, RanksPerNode: 2}, Resources: &volleyv1.Resources{CpuMilli: 100},
	})
	wait(t, in.Client(), id)
	logs := &LogFiles{dir: directory(t.TempDir()), client: in.Client()}
	defer logs.Close()
	req := &volleyv1.ReadLogsRequest{After: []*volleyv1.LogPosition{{Index: 1, Stream: volleyv1.LogStream_LOG_STREAM_STDOUT, Attempt: 1, Bytes: 2}}}
	got := map[uint64]string{}
	if err := logs.readJob(t.Context(), client.Ref{ID: id}, req, func(m *volleyv1.ReadLogsResponse, _ error) bool {
		got[m.Index] += string(m.Data)
		return true
	}); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(map[uint64]string{0: "rank 0\n", 1: "nk 1\n"}, got); diff != "" {
		t.Error(diff)
	}
}
