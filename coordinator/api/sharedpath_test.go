// SPDX-License-Identifier: Apache-2.0

package api

import (
	"testing"

	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/dispatch/workertest"
	"github.com/volley-batch/volley/coordinator/engine"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestSharedPath(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	answer := func(whyNot string) func(*volleyv1.LogRequest, func(*volleyv1.LogChunk)) {
		return func(r *volleyv1.LogRequest, send func(*volleyv1.LogChunk)) {
			if r.GetSharedPath() != "/data/a.jpg" || r.GetJob() == 0 {
				t.Errorf("asked %v", r)
			}
			send(&volleyv1.LogChunk{RequestId: r.GetRequestId(), Data: []byte(whyNot), End: true})
		}
	}
	c.Worker(workertest.Options{NodeID: "near", Pool: "lab", CPUs: 8, Log: answer("")})
	c.Worker(workertest.Options{NodeID: "refuses", Pool: "lab"})
	c.Worker(workertest.Options{NodeID: "far", Pool: "cloud", Log: answer("no such file or directory")})
	const refusal = "map.over: the data are read in place, but /data/a.jpg cannot be read on 1 of "
	const ways = " nodes: far (no such file or directory); mount the data there at the same path, or put them into S3 and write `over: s3://…`"
	for _, tt := range []struct {
		spec *volleyv1.JobSpec
		want string
	}{
		{&volleyv1.JobSpec{}, refusal + "3" + ways + ", or choose the nodes that have them with `placement`"},
		{&volleyv1.JobSpec{Placement: &volleyv1.Placement{Pool: "cloud"}}, refusal + "1" + ways},
		{&volleyv1.JobSpec{Placement: &volleyv1.Placement{Pool: "lab"}}, ""},
		{&volleyv1.JobSpec{Resources: &volleyv1.Resources{CpuMilli: 8000}}, ""},
		{&volleyv1.JobSpec{BaseEnv: []string{"PATH=/bin"}}, ""},
	} {
		tt.spec.Space = &volleyv1.Space{Kind: &volleyv1.Space_Map{Map: &volleyv1.Map{Data: &volleyv1.DataSet{SharedPath: "/data/a.jpg"}}}}
		if got := status.Convert(checkSharedPath(t.Context(), c.engine, c.Dispatch, tt.spec, "")).Message(); got != tt.want {
			t.Errorf("%v:\ngot  %s\nwant %s", tt.spec, got, tt.want)
		}
	}
}
