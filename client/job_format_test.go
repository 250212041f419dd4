// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// coordinatorWithInfo accepts every call.
type coordinatorWithInfo struct {
	grpc.ClientConnInterface
	info *volleyv1.GetServerInfoResponse
}

func (c coordinatorWithInfo) Invoke(_ context.Context, _ string, _, resp any, _ ...grpc.CallOption) error {
	if info, ok := resp.(*volleyv1.GetServerInfoResponse); ok {
		proto.Merge(info, c.info)
	}
	return nil
}

func TestOlderClusterGetsNoJobThatItWouldHalfIgnore(t *testing.T) {
	t.Parallel()
	type info = volleyv1.GetServerInfoResponse
	var (
		format8  = &info{KnowsGroups: true, KnowsFormat8: true}
		format9  = &info{KnowsGroups: true, KnowsFormat8: true, KnowsFormat9: true}
		format10 = &volleyv1.JobSpec{Checkpoint: &volleyv1.Checkpoint{WithoutOutputs: true}}
	)
	for _, tt := range []struct {
		info *info
		spec *volleyv1.JobSpec
		// refused lists the calls that fail, with an error that names key.
		refused, key string
	}{
		{&info{}, &volleyv1.JobSpec{Description: "d", Provenance: &volleyv1.Provenance{}, NeedsMetricFiles: true}, "", ""},
		{&info{}, &volleyv1.JobSpec{Tags: []*volleyv1.Tag{{Key: "k"}}}, "submit", "`tags`"},
		{&info{KnowsGroups: true, JobFormat: 6}, &volleyv1.JobSpec{Group: "g"}, "", ""},
		{&info{KnowsGroups: true}, &volleyv1.JobSpec{Stop: &volleyv1.StopRule{}}, "submit", "`stop`"},
		{format8, &volleyv1.JobSpec{Sbatch: &volleyv1.Sbatch{}}, "submit schedule", "`sbatch`"},
		{format9, &volleyv1.JobSpec{Sbatch: &volleyv1.Sbatch{}}, "", ""},
		{format9, format10, "submit schedule register", "`checkpoint.outputs`"},
		{&info{JobFormat: 10}, format10, "", ""},
	} {
		c := New(coordinatorWithInfo{info: tt.info})
		errs := map[string]error{}
		_, errs["submit"] = c.Submit(t.Context(), Submission{Spec: tt.spec})
		_, errs["schedule"] = c.PutSchedule(t.Context(), &volleyv1.Schedule{Spec: tt.spec}, nil, nil)
		_, errs["register"] = c.RegisterDefinition(t.Context(), &volleyv1.Definition{Spec: tt.spec}, nil, nil)
		for call, err := range errs {
			isRefused := Kind(err) == Refused && strings.Contains(err.Error(), "too old for "+tt.key)
			if want := strings.Contains(tt.refused, call); isRefused != want || (err != nil) != want {
				t.Errorf("%s of %v with %v: %v", call, tt.spec, tt.info, err)
			}
		}
	}
}
