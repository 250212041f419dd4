// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/pki"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// queueService manages the settings of queues.
type queueService struct {
	volleyv1.UnimplementedQueueServiceServer

	engine Engine
}

// Bounds of a queue's idle GPU timeout. Less than a second would stop any task
// that is loading its data, and more than a leap year is a mistake in the unit.
const (
	minReclaimMS = 1000
	maxReclaimMS = 366 * 24 * 3600 * 1000
)

const (
	maxTier       = 1000
	maxQueueUsers = 1000
)

// PutQueue implements QueueService.
func (s *queueService) PutQueue(ctx context.Context, req *volleyv1.PutQueueRequest) (*volleyv1.PutQueueResponse, error) {
	q := req.GetQueue()
	if !nameRE.MatchString(q.GetName()) {
		return nil, invalid("queue.name %q: 1 to 128 letters, digits, '-', '_' and '.', beginning with a letter or digit", clip(q.GetName()))
	}
	if ms := q.GetGpuIdleReclaimMs(); ms != 0 && (ms < minReclaimMS || ms > maxReclaimMS) {
		return nil, invalid("queue.gpu_idle_reclaim_ms %d is not in [%d, %d], nor 0 for never", ms, minReclaimMS, int64(maxReclaimMS))
	}
	if q.GetTier() < 0 || q.GetTier() > maxTier {
		return nil, invalid("queue.tier %d is not in [0, %d]", q.GetTier(), maxTier)
	}
	if err := checkQueueUsers(q.GetUsers()); err != nil {
		return nil, err
	}
	// Copy the known fields, so that unknown ones do not reach the journal.
	q = &volleyv1.Queue{
		Name: q.GetName(), CpuOnGpuNodes: q.GetCpuOnGpuNodes(), GpuIdleReclaimMs: q.GetGpuIdleReclaimMs(),
		Tier: q.GetTier(), Users: q.GetUsers(), NoPreempt: q.GetNoPreempt(),
	}
	update, err := parseUpdateFields(q, req.GetUpdateFields(), "name")
	if err != nil {
		return nil, err
	}
	if err := doWithViews(ctx, s.engine, &journalv1.Entry{Op: &journalv1.Entry_QueuePut{QueuePut: &journalv1.QueuePut{Queue: q}}}, engine.Views{Before: func(st *state.State) error {
		name := q.GetName()
		update.keepOthers(q, st.Queue(name))
		q.Name = name
		return nil
	}}); err != nil {
		return nil, toStatus(err)
	}
	return &volleyv1.PutQueueResponse{Queue: q}, nil
}

func checkQueueUsers(users []string) error {
	if len(users) > maxQueueUsers {
		return invalid("queue.users has %d entries, at most %d are allowed: name groups instead", len(users), maxQueueUsers)
	}
	for i, name := range users {
		err := checkUserName(name)
		if group, ok := strings.CutPrefix(name, "@"); ok {
			err = pki.CheckGroup(group)
		}
		if err != nil {
			return invalid("queue.users[%d]: %v; an empty list is for everybody", i, err)
		}
	}
	return nil
}

// DeleteQueue implements QueueService.
func (s *queueService) DeleteQueue(ctx context.Context, req *volleyv1.DeleteQueueRequest) (*volleyv1.DeleteQueueResponse, error) {
	if req.GetName() == "" {
		return nil, invalid("name is empty: want the name of a queue")
	}
	if _, err := s.engine.Do(ctx, &journalv1.Entry{Op: &journalv1.Entry_QueueDelete{QueueDelete: &journalv1.QueueDelete{Name: req.GetName()}}}); err != nil {
		return nil, toStatus(err)
	}
	return &volleyv1.DeleteQueueResponse{}, nil
}

// ListQueues implements QueueService.
func (s *queueService) ListQueues(ctx context.Context, _ *volleyv1.ListQueuesRequest) (*volleyv1.ListQueuesResponse, error) {
	queues := map[string]*volleyv1.QueueInfo{}
	of := func(name string) *volleyv1.QueueInfo {
		if queues[name] == nil {
			queues[name] = &volleyv1.QueueInfo{Queue: &volleyv1.Queue{Name: name}}
		}
		return queues[name]
	}
	if err := s.engine.View(ctx, func(st *state.State) {
		for _, q := range st.Queues() {
			queues[q.GetName()] = &volleyv1.QueueInfo{Queue: q}
		}
		for name, n := range st.JobIndex().Queues() {
			q := of(name)
			q.Jobs, q.Runnable, q.Running = n.Jobs, n.Runnable, n.Starting+n.Running
		}
	}); err != nil {
		return nil, toStatus(err)
	}
	out := &volleyv1.ListQueuesResponse{}
	for _, name := range slices.Sorted(maps.Keys(queues)) {
		out.Queues = append(out.Queues, queues[name])
	}
	return out, nil
}
