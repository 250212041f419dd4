// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"context"
	"errors"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestRestWaitsForGrantedTasks(t *testing.T) {
	t.Parallel()
	c, g := newCoordinator(t), newGate(t)
	r := c.start(Config{Executor: g, Capacity: cpus(1)})
	c.welcomed().send(&volleyv1.ConnectResponse{Jobs: []*volleyv1.WorkerJob{jobOf(1, 100, nil)}, Grants: []*volleyv1.Grant{grantOf(7, 1, 0, 2)}})
	for range 2 {
		task := g.next()
		ctx, cancel := context.WithCancel(t.Context())
		if err := r.agent.Rest(ctx, cancel); !errors.Is(err, context.Canceled) {
			t.Fatalf("Rest beside a task: %v, want it to wait", err)
		}
		task.succeed()
	}
	if err := r.agent.Rest(t.Context(), func() {}); err != nil {
		t.Fatal(err)
	}
}
