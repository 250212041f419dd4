// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// olderCoordinator has no ShareService, and keeps of a queue the fields that it knows.
type olderCoordinator struct{ grpc.ClientConnInterface }

func (olderCoordinator) Invoke(_ context.Context, method string, req, resp any, _ ...grpc.CallOption) error {
	if method != volleyv1.QueueService_PutQueue_FullMethodName {
		return status.Error(codes.Unimplemented, "unknown service volley.v1.ShareService")
	}
	q := req.(*volleyv1.PutQueueRequest).GetQueue()
	resp.(*volleyv1.PutQueueResponse).Queue = &volleyv1.Queue{Name: q.GetName(), CpuOnGpuNodes: q.GetCpuOnGpuNodes()}
	return nil
}

func TestSharingWithOlderCoordinator(t *testing.T) {
	t.Parallel()
	c := New(olderCoordinator{})
	if _, err := c.PutQueue(t.Context(), &volleyv1.Queue{Name: "q", CpuOnGpuNodes: true}); err != nil {
		t.Error(err)
	}
	for _, q := range []*volleyv1.Queue{{Tier: 1}, {Users: []string{"ann"}}, {NoPreempt: true}, {Disabled: true}, {Pools: []string{"a"}}} {
		if _, err := c.PutQueue(t.Context(), q); Kind(err) != Refused || !strings.Contains(err.Error(), "upgrade") {
			t.Errorf("%v: %v", q, err)
		}
	}
	if _, err := c.Quotas(t.Context()); Kind(err) != Refused || !strings.Contains(err.Error(), "does not support this call in its version") {
		t.Error(err)
	}
}
