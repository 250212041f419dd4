// SPDX-License-Identifier: Apache-2.0

package api

import (
	"math"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/volley-batch/volley/coordinator/dispatch/dispatchtest"
	"github.com/volley-batch/volley/coordinator/dispatch/workertest"
	"github.com/volley-batch/volley/coordinator/engine"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestPoolsAndQueuesRefuseBadInput(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	pools, queues := volleyv1.NewPoolServiceClient(c.Conn), volleyv1.NewQueueServiceClient(c.Conn)
	for text, p := range map[string]*volleyv1.Pool{
		`pool.name ""`: nil, `pool.name "xxx`: {Name: strings.Repeat("x", 129)}, `pool.nodes[1] "a*b"`: {Name: "p", Nodes: []string{"*", "a*b"}},
		`pool.nodes[0] "\x1b"`: {Name: "p", Nodes: []string{"\x1b"}}, "has 10001 entries": {Name: "p", Nodes: make([]string, 10_001)},
		"pool.node_labels[0]": {Name: "p", NodeLabels: []*volleyv1.Label{{}}}, "pool.tags": {Name: "p", Tags: []*volleyv1.Tag{{}}},
		"pool.aws_json": {Name: "p", AwsJson: strings.Repeat(" ", 1<<17)}, "has all nodes": {Name: "volley", Nodes: []string{"a"}},
	} {
		_, err := pools.PutPool(c.Ctx, &volleyv1.PutPoolRequest{Pool: p})
		wantStatus(t, err, codes.InvalidArgument, text)
	}
	timeout := &volleyv1.BlockedTimeout{Cause: volleyv1.BlockCause_BLOCK_CAUSE_NO_NODES, AfterMs: 1000}
	for text, q := range map[string]*volleyv1.Queue{
		`pools[1] "a" is there twice`: {Pools: []string{"a", "a"}}, `pools[0] ""`: {Pools: []string{""}}, "has 33 entries": {Pools: make([]string, 33)},
		"cause 9":        {BlockedTimeouts: []*volleyv1.BlockedTimeout{{Cause: 9, AfterMs: 1000}}},
		"after_ms 0":     {BlockedTimeouts: []*volleyv1.BlockedTimeout{{Cause: timeout.GetCause()}}},
		"NODES is there": {BlockedTimeouts: []*volleyv1.BlockedTimeout{timeout, timeout}},
	} {
		q.Name = "q"
		_, err := queues.PutQueue(c.Ctx, &volleyv1.PutQueueRequest{Queue: q})
		wantStatus(t, err, codes.InvalidArgument, text)
	}
	for _, tt := range []struct {
		pool, queue string
		mode        volleyv1.PutMode
		code        codes.Code
		text        string
	}{
		{"volley", "default", volleyv1.PutMode_PUT_MODE_CREATE, codes.AlreadyExists, "exists already"},
		{"new", "new", volleyv1.PutMode_PUT_MODE_UPDATE, codes.NotFound, "does not exist"},
		{"new", "new", 7, codes.InvalidArgument, "mode 7"},
	} {
		_, err := pools.PutPool(c.Ctx, &volleyv1.PutPoolRequest{Pool: &volleyv1.Pool{Name: tt.pool}, Mode: tt.mode})
		wantStatus(t, err, tt.code, tt.text)
		_, err = queues.PutQueue(c.Ctx, &volleyv1.PutQueueRequest{Queue: &volleyv1.Queue{Name: tt.queue}, Mode: tt.mode})
		wantStatus(t, err, tt.code, tt.text)
	}
}

func TestPoolsOverRestart(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	pool := &volleyv1.Pool{Name: "Env_1-" + strings.Repeat("x", 122), MaxCpuMilli: new(uint64(2000)), Nodes: []string{"*"}}
	if _, err := volleyv1.NewPoolServiceClient(c.Conn).PutPool(c.Ctx, &volleyv1.PutPoolRequest{Pool: pool}); err != nil {
		t.Fatal(err)
	}
	putQueue := func(req *volleyv1.PutQueueRequest) *volleyv1.Queue {
		t.Helper()
		r, err := volleyv1.NewQueueServiceClient(c.Conn).PutQueue(c.Ctx, req)
		if err != nil {
			t.Fatal(err)
		}
		return r.GetQueue()
	}
	queue := &volleyv1.Queue{Name: "day", Tier: math.MaxInt32, NoPreempt: true, Pools: []string{pool.GetName()}, CpuOnGpuNodes: true}
	putQueue(&volleyv1.PutQueueRequest{Queue: queue})
	c.Worker(workertest.Options{NodeID: "a", CPUs: 8, Run: dispatchtest.Hold})
	spec := array("wait", 5)
	spec.Queue = "day"
	c.running(c.submit(spec), 2)
	putQueue(&volleyv1.PutQueueRequest{Queue: &volleyv1.Queue{Name: "day", Disabled: true}, UpdateFields: []string{"disabled"}})
	c.Restart()

	// A client of the first release replaces the settings that it knows, and no others.
	queue.Disabled, queue.CpuOnGpuNodes, queue.GpuIdleReclaimMs = true, false, 5000
	if diff := cmp.Diff(queue, putQueue(&volleyv1.PutQueueRequest{Queue: &volleyv1.Queue{Name: "day", GpuIdleReclaimMs: 5000}}), protocmp.Transform()); diff != "" {
		t.Error(diff)
	}
	_, err := c.SubmitJob(c.Ctx, &volleyv1.SubmitJobRequest{Spec: spec})
	wantStatus(t, err, codes.FailedPrecondition, "queue day is disabled")
	pools := volleyv1.NewPoolServiceClient(c.Conn)
	r, err := pools.ListPools(c.Ctx, &volleyv1.ListPoolsRequest{})
	want := []*volleyv1.PoolInfo{
		{Pool: pool, Configured: true, Nodes: 1, CpuMilli: 8000, UsedCpuMilli: 2000, Queues: []string{"day"}},
		{Pool: &volleyv1.Pool{Name: "volley", Nodes: []string{"*"}}, Nodes: 1, CpuMilli: 8000},
	}
	if diff := cmp.Diff(want, r.GetPools(), protocmp.Transform()); err != nil || diff != "" {
		t.Errorf("%v: %s", err, diff)
	}
	_, err = pools.DeletePool(c.Ctx, &volleyv1.DeletePoolRequest{Name: pool.GetName()})
	wantStatus(t, err, codes.FailedPrecondition, "used by queue day")
	if q := putQueue(&volleyv1.PutQueueRequest{Queue: &volleyv1.Queue{Name: "day"}, Mode: volleyv1.PutMode_PUT_MODE_UPDATE}); len(q.GetPools()) > 0 {
		t.Errorf("with a mode all settings are replaced: %v", q)
	}
	if _, err = pools.DeletePool(c.Ctx, &volleyv1.DeletePoolRequest{Name: pool.GetName()}); err != nil {
		t.Error(err)
	}
}
