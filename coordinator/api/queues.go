// SPDX-License-Identifier: Apache-2.0

package api

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/internal/job/builtin"
	"github.com/volley-batch/volley/internal/job/queuelimits"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// queueService manages the settings of queues.
type queueService struct {
	volleyv1.UnimplementedQueueServiceServer

	engine  Engine
	history *queueHistory
}

// Bounds of a queue's timeouts. Less than a second would stop any task that is
// loading its data, and more than a leap year is a mistake in the unit.
const (
	minQueueTimeoutMS = 1000
	maxQueueTimeoutMS = 366 * 24 * 3600 * 1000
)

const (
	maxQueueUsers = 1000
	maxQueuePools = 32
)

// PutQueue implements QueueService.
func (s *queueService) PutQueue(ctx context.Context, req *volleyv1.PutQueueRequest) (*volleyv1.PutQueueResponse, error) {
	q, err := checkedQueue(req.GetQueue())
	if err != nil {
		return nil, err
	}
	update, err := parseUpdateFields(q, req.GetUpdateFields(), "name")
	if err != nil {
		return nil, err
	}
	if len(update) == 0 && req.GetMode() == volleyv1.PutMode_PUT_MODE_UNSPECIFIED {
		update = fieldsKnownToCaller(q)
	} else if len(update) == 0 {
		update = allButUnsetLimits(q)
	}
	out := &volleyv1.PutQueueResponse{Queue: q}
	ctx = engine.WithResponse(ctx, out)
	if err := doWithViews(ctx, s.engine, &journalv1.Entry{Op: &journalv1.Entry_QueuePut{QueuePut: &journalv1.QueuePut{Queue: q}}}, engine.Views{Before: func(st *state.State) error {
		name := q.GetName()
		update.keepOthers(q, st.Queue(name))
		q.Name = name
		if err := queuelimits.CheckSettings(q); err != nil {
			return request.Invalid("%v", err)
		}
		return checkPutMode(req.GetMode(), "queue", name, st.Queue(name) != nil || name == builtin.Queue)
	}}); err != nil {
		return nil, request.ToStatus(err)
	}
	return out, nil
}

// fieldsKnownToCaller returns the settings of the first release, and the others that are set. A program that was
// written for that release means to replace its two, and must not open the queue to everybody or take it out of its pools.
func fieldsKnownToCaller(q *volleyv1.Queue) updateFields {
	known := updateFields{"cpu_on_gpu_nodes", "gpu_idle_reclaim_ms"}
	for f := range q.ProtoReflect().Range {
		known = append(known, string(f.Name()))
	}
	return known
}

// checkedQueue validates a queue and copies its known fields, so that unknown ones do not reach the journal.
func checkedQueue(q *volleyv1.Queue) (*volleyv1.Queue, error) {
	if err := checkSettingName("queue.name", q.GetName()); err != nil {
		return nil, err
	}
	if ms := q.GetGpuIdleReclaimMs(); ms != 0 && (ms < minQueueTimeoutMS || ms > maxQueueTimeoutMS) {
		return nil, request.Invalid("queue.gpu_idle_reclaim_ms %d is not in [%d, %d], nor 0 for never", ms, minQueueTimeoutMS, int64(maxQueueTimeoutMS))
	}
	if q.GetTier() < 0 {
		return nil, request.Invalid("queue.tier %d is negative: want 0 or more", q.GetTier())
	}
	if err := cmp.Or(checkQueueUsers(q.GetUsers()), checkQueuePools(q.GetPools())); err != nil {
		return nil, err
	}
	tags, err := checkedTags("queue", q.GetTags(), q.GetAwsJson())
	if err != nil {
		return nil, err
	}
	timeouts, err := checkedBlockedTimeouts(q.GetBlockedTimeouts())
	if err != nil {
		return nil, err
	}
	return &volleyv1.Queue{
		Name: q.GetName(), CpuOnGpuNodes: q.GetCpuOnGpuNodes(), GpuIdleReclaimMs: q.GetGpuIdleReclaimMs(),
		Tier: q.GetTier(), Users: q.GetUsers(), NoPreempt: q.GetNoPreempt(),
		Disabled: q.GetDisabled(), Pools: q.GetPools(), Tags: tags, AwsJson: q.GetAwsJson(), BlockedTimeouts: timeouts,
		DefaultTimeoutMs: q.GetDefaultTimeoutMs(), MaxTimeoutMs: q.GetMaxTimeoutMs(),
		DefaultMemoryBytes: q.GetDefaultMemoryBytes(), MaxMemoryBytes: q.GetMaxMemoryBytes(),
		DefaultDiskBytes: q.GetDefaultDiskBytes(), MaxDiskBytes: q.GetMaxDiskBytes(),
	}, nil
}

func checkQueuePools(pools []string) error {
	if len(pools) > maxQueuePools {
		return request.Invalid("queue.pools has %d entries, at most %d are allowed", len(pools), maxQueuePools)
	}
	for i, name := range pools {
		if err := checkSettingName(fmt.Sprintf("queue.pools[%d]", i), name); err != nil {
			return err
		}
		if slices.Contains(pools[:i], name) {
			return request.Invalid("queue.pools[%d] %q is there twice", i, name)
		}
	}
	return nil
}

// checkedBlockedTimeouts validates them, and returns a sorted copy.
func checkedBlockedTimeouts(list []*volleyv1.BlockedTimeout) (out []*volleyv1.BlockedTimeout, err error) {
	for i, t := range list {
		switch cause, ms := t.GetCause(), t.GetAfterMs(); {
		case cause == volleyv1.BlockCause_BLOCK_CAUSE_UNSPECIFIED || volleyv1.BlockCause_name[int32(cause)] == "":
			return nil, request.Invalid("queue.blocked_timeouts[%d].cause %s: want a cause that blocks jobs", i, cause)
		case slices.ContainsFunc(out, func(o *volleyv1.BlockedTimeout) bool { return o.GetCause() == cause }):
			return nil, request.Invalid("queue.blocked_timeouts[%d].cause %s is there twice", i, cause)
		case ms < minQueueTimeoutMS || ms > maxQueueTimeoutMS:
			return nil, request.Invalid("queue.blocked_timeouts[%d].after_ms %d is not in [%d, %d]", i, ms, minQueueTimeoutMS, int64(maxQueueTimeoutMS))
		}
		out = append(out, &volleyv1.BlockedTimeout{Cause: t.GetCause(), AfterMs: t.GetAfterMs()})
	}
	slices.SortFunc(out, func(a, b *volleyv1.BlockedTimeout) int { return cmp.Compare(a.GetCause(), b.GetCause()) })
	return out, nil
}

func checkQueueUsers(users []string) error {
	if len(users) > maxQueueUsers {
		return request.Invalid("queue.users has %d entries, at most %d are allowed: name groups instead", len(users), maxQueueUsers)
	}
	for i, name := range users {
		err := checkUserName(name)
		if group, ok := strings.CutPrefix(name, "@"); ok {
			err = pki.CheckGroup(group)
		}
		if err != nil {
			return request.Invalid("queue.users[%d]: %v; an empty list is for everybody", i, err)
		}
	}
	return nil
}

// DeleteQueue implements QueueService.
func (s *queueService) DeleteQueue(ctx context.Context, req *volleyv1.DeleteQueueRequest) (*volleyv1.DeleteQueueResponse, error) {
	if req.GetName() == "" {
		return nil, request.Invalid("name is empty: want the name of a queue")
	}
	if _, err := s.engine.Do(ctx, &journalv1.Entry{Op: &journalv1.Entry_QueueDelete{QueueDelete: &journalv1.QueueDelete{Name: req.GetName()}}}); err != nil {
		return nil, request.ToStatus(err)
	}
	return &volleyv1.DeleteQueueResponse{}, nil
}

// ListQueues implements QueueService.
func (s *queueService) ListQueues(ctx context.Context, req *volleyv1.ListQueuesRequest) (*volleyv1.ListQueuesResponse, error) {
	queues := map[string]*volleyv1.QueueInfo{}
	of := func(name string) *volleyv1.QueueInfo {
		if queues[name] == nil {
			queues[name] = &volleyv1.QueueInfo{Queue: &volleyv1.Queue{Name: name}}
		}
		return queues[name]
	}
	if err := s.engine.View(ctx, func(st *state.State) {
		for _, q := range st.Queues() {
			queues[q.GetName()] = &volleyv1.QueueInfo{Queue: q, Configured: true}
		}
		counts := st.JobIndex().Queues()
		s.history.recordSample(time.Now().UnixMilli(), counts)
		for name, n := range counts {
			q := of(name)
			q.Jobs, q.Runnable, q.Running = n.Jobs, n.Runnable, n.Starting+n.Running
		}
	}); err != nil {
		return nil, request.ToStatus(err)
	}
	if req.GetHistoryMs() > 0 {
		for name, samples := range s.history.listSamples(req.GetHistoryMs()) {
			of(name).History = samples
		}
	}
	out := &volleyv1.ListQueuesResponse{}
	for _, name := range slices.Sorted(maps.Keys(queues)) {
		out.Queues = append(out.Queues, queues[name])
	}
	return out, nil
}
