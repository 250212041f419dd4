// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"context"
	"crypto/subtle"
	"errors"
	"fmt"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/peer"
)

// execWait bounds how long a program waits for the rank beside which it is to run: all ranks of a job
// start at the same time, and one may be faster.
const execWait = 30 * time.Second

// host runs programs beside the process of a task: those of other ranks, or its checkpoint hook.
type host = peer.Rank

var (
	errNodeEnded = errors.New("this node of the job has ended")
	errNotTheJob = errors.New("no such node of the job is here, or the caller is none of the job's")
)

// awaitHost returns the rank beside which a program is to run; it waits for its start.
func (a *Agent) awaitHost(ctx context.Context, x *volleyv1.ExecStart) (h host, err error) {
	ctx, cancel := context.WithTimeout(ctx, execWait)
	defer cancel()
	cond := func() bool {
		h, err = a.findHost(x)
		return h != nil || err != nil
	}
	if werr := a.await(ctx, cond); werr != nil {
		return nil, fmt.Errorf("node %d has not started: %w", x.GetNode(), werr)
	}
	return h, err
}

// findHost is awaitHost without waiting. With neither a host nor an error the rank is about to start. Called
// under mu.
func (a *Agent) findHost(x *volleyv1.ExecStart) (host, error) {
	for l := range a.allLeases {
		g := l.multiNode
		if g == nil || l.job == nil || l.job.number != x.GetJob() || g.Attempt != x.GetAttempt() || !g.HasNode(x.GetNode()) {
			continue
		}
		if g.start == nil || subtle.ConstantTimeCompare(g.start.GetSecret(), x.GetSecret()) != 1 {
			continue // only the workers of this attempt know the secret
		}
		if g.over {
			return nil, errNodeEnded
		}
		var best *slot
		waits := false
		for _, s := range a.slots {
			if s.lease != l || g.NodeOf(s.task.Index) != x.GetNode() {
				continue
			}
			if s.task.currentHost() == nil {
				waits = waits || !s.task.halted()
			} else if best == nil || s.task.Index < best.task.Index {
				best = s
			}
		}
		switch {
		case best != nil:
			return best.task.currentHost(), nil
		case waits:
			return nil, nil //nolint:nilnil // it will be there
		default:
			return nil, errNodeEnded
		}
	}
	return nil, errNotTheJob
}

// setHost says that others may be run beside the task, or, with nil, that they may
// not any more.
func (t *Task) setHost(h host) {
	if !t.allowsBeside() {
		return
	}
	t.mu.Lock()
	t.host = h
	t.mu.Unlock()
	t.agent.mu.Lock()
	t.agent.notify()
	t.agent.mu.Unlock()
}

// allowsBeside says that programs may be run beside the task: those of other ranks, or a hook.
func (t *Task) allowsBeside() bool {
	return t.multiNode != nil || t.Spec.GetCheckpoint().GetHook() != ""
}

func (t *Task) currentHost() host {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.host
}
