// SPDX-License-Identifier: Apache-2.0

package idempotency

import (
	"testing"

	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestRepeatable: what makes something is repeated only where the second call finds
// out that it is one.
func TestRepeatable(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		method string
		req    proto.Message
		want   bool
	}{
		{volleyv1.JobService_SubmitJob_FullMethodName, &volleyv1.SubmitJobRequest{}, false},
		{volleyv1.JobService_SubmitJob_FullMethodName, &volleyv1.SubmitJobRequest{IdempotencyKey: "k"}, true},
		{volleyv1.SubmitService_SubmitJobs_FullMethodName, &volleyv1.SubmitJobsRequest{Jobs: []*volleyv1.SubmitJobRequest{{IdempotencyKey: "k"}, {}}}, false},
		{volleyv1.SubmitService_SubmitJobs_FullMethodName, &volleyv1.SubmitJobsRequest{Jobs: []*volleyv1.SubmitJobRequest{{IdempotencyKey: "k"}}}, true},
		{volleyv1.LimitService_PutLimit_FullMethodName, &volleyv1.PutLimitRequest{Create: true}, false},
		{volleyv1.LimitService_PutLimit_FullMethodName, &volleyv1.PutLimitRequest{Change: true}, true},
		{volleyv1.LimitService_ListLimits_FullMethodName, &volleyv1.ListLimitsRequest{}, true},
		{volleyv1.JobService_CancelJob_FullMethodName, &volleyv1.CancelJobRequest{}, true},
		{volleyv1.JobService_RerunJob_FullMethodName, &volleyv1.RerunJobRequest{}, false},
		{volleyv1.LimitService_DeleteLimit_FullMethodName, &volleyv1.DeleteLimitRequest{}, false},
		{"/other.Service/List", &volleyv1.ListLimitsRequest{}, false},
		{"", nil, false},
	} {
		if got := Repeatable(tt.method, tt.req); got != tt.want {
			t.Errorf("%s of {%v}: %v", tt.method, tt.req, got)
		}
	}
}
