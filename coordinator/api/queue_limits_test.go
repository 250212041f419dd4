// SPDX-License-Identifier: Apache-2.0

package api

import (
	"testing"

	"google.golang.org/grpc/codes"

	"github.com/volley-batch/volley/coordinator/engine"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestOlderClientsKeepQueueLimits(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	queues := volleyv1.NewQueueServiceClient(c.Conn)
	for _, req := range []*volleyv1.PutQueueRequest{
		{Queue: &volleyv1.Queue{Name: "q", MaxDiskBytes: 1 << 30}},
		{Queue: &volleyv1.Queue{Name: "q"}},
		{Queue: &volleyv1.Queue{Name: "q", Tier: 1}, UpdateFields: []string{"tier"}},
		{Queue: &volleyv1.Queue{Name: "q"}, Mode: volleyv1.PutMode_PUT_MODE_UPDATE},
	} {
		r, err := queues.PutQueue(c.Ctx, req)
		if got := r.GetQueue(); got.GetMaxDiskBytes() != 1<<30 || got.GetTier() != req.GetQueue().GetTier() {
			t.Fatalf("%v gave %v, %v", req, got, err)
		}
	}
	_, err := queues.PutQueue(c.Ctx, &volleyv1.PutQueueRequest{Queue: &volleyv1.Queue{Name: "q", DefaultDiskBytes: 2 << 30}})
	wantStatus(t, err, codes.InvalidArgument, "above the maximum")
	_, err = queues.PutQueue(c.Ctx, &volleyv1.PutQueueRequest{Queue: &volleyv1.Queue{Name: "q", MaxTimeoutMs: -1}})
	wantStatus(t, err, codes.InvalidArgument, "or 0 for none")
}
