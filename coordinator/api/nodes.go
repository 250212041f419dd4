// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/internal/jobspec"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// nodeService drains, resumes, preempts and removes nodes, and cordons devices.
type nodeService struct {
	volleyv1.UnimplementedNodeServiceServer

	engine  Engine
	workers Workers
}

// maxDrainMS is the longest deadline of a drain, a leap year: more is a mistake
// in the unit.
const maxDrainMS = 366 * 24 * 3600 * 1000

// DrainNode implements NodeService.
func (s *nodeService) DrainNode(ctx context.Context, req *volleyv1.DrainNodeRequest) (*volleyv1.DrainNodeResponse, error) {
	if req.DeadlineMs != nil && (req.GetDeadlineMs() < 0 || req.GetDeadlineMs() > maxDrainMS) {
		return nil, request.Invalid("deadline_ms %d is not in [0, %d]", req.GetDeadlineMs(), int64(maxDrainMS))
	}
	if n := utf8.RuneCountInString(req.GetReason()); n > maxReason {
		return nil, request.Invalid("reason has %d characters, at most %d are allowed", n, maxReason)
	}
	id, err := resolveNode(ctx, s.engine, req.GetNode())
	if err != nil {
		return nil, err
	}
	node, err := s.changeNode(ctx, id, &journalv1.Entry{Op: &journalv1.Entry_NodeDrain{
		NodeDrain: &journalv1.NodeDrain{NodeId: id, DeadlineMs: req.DeadlineMs, Reason: req.GetReason()},
	}})
	if err != nil {
		return nil, err
	}
	return &volleyv1.DrainNodeResponse{Node: node}, nil
}

// ResumeNode implements NodeService.
func (s *nodeService) ResumeNode(ctx context.Context, req *volleyv1.ResumeNodeRequest) (*volleyv1.ResumeNodeResponse, error) {
	id, err := resolveNode(ctx, s.engine, req.GetNode())
	if err != nil {
		return nil, err
	}
	node, err := s.changeNode(ctx, id, &journalv1.Entry{Op: &journalv1.Entry_NodeResume{NodeResume: &journalv1.NodeResume{NodeId: id}}})
	if err != nil {
		return nil, err
	}
	// Cancel a preemption notice that an operator sent. A notice from the cloud
	// stays in effect.
	if worker, err := workerOf(ctx, s.engine, id); err == nil {
		s.workers.Preempt(worker, maxDrainMS*time.Millisecond)
	}
	return &volleyv1.ResumeNodeResponse{Node: node}, nil
}

// RemoveNode implements NodeService.
func (s *nodeService) RemoveNode(ctx context.Context, req *volleyv1.RemoveNodeRequest) (*volleyv1.RemoveNodeResponse, error) {
	id, err := resolveNode(ctx, s.engine, req.GetNode())
	if err != nil {
		return nil, err
	}
	node, err := s.describeNode(ctx, id)
	if err != nil {
		return nil, err
	}
	if node.GetState() == volleyv1.NodeState_NODE_STATE_DISCONNECTED {
		if !req.GetForce() {
			return nil, request.ToStatus(fmt.Errorf("node %q: %w: its worker may come back: stop the worker first, or if its machine is gone, use `volley node rm --force`",
				node.GetName(), state.ErrConflict))
		}
		if err := s.declareLost(ctx, id); err != nil {
			return nil, request.ToStatus(err)
		}
	}
	out := &volleyv1.RemoveNodeResponse{Node: node}
	ctx = engine.WithResponse(ctx, out)
	if _, err := s.engine.Do(ctx, &journalv1.Entry{Op: &journalv1.Entry_NodeForget{NodeForget: &journalv1.NodeForget{NodeIds: []string{id}}}}); err != nil {
		return nil, request.ToStatus(err)
	}
	return out, nil
}

// declareLost queues the tasks of a node again without waiting for its worker to return.
func (s *nodeService) declareLost(ctx context.Context, id string) error {
	lost := &journalv1.WorkerLost{NodeId: id, AtMs: time.Now().UnixMilli()}
	err := s.engine.View(ctx, func(st *state.State) {
		if w := st.WorkerByNode(id); w != nil {
			lost.Epoch = w.Epoch
		}
	})
	if err == nil {
		_, err = s.engine.Do(ctx, &journalv1.Entry{Op: &journalv1.Entry_WorkerLost{WorkerLost: lost}})
	}
	return err
}

// maxPreemptMS is longer than any cloud's preemption notice.
const maxPreemptMS = 3600 * 1000

// PreemptNode implements NodeService.
func (s *nodeService) PreemptNode(ctx context.Context, req *volleyv1.PreemptNodeRequest) (*volleyv1.PreemptNodeResponse, error) {
	if err := jobspec.CheckRange("in_ms", req.GetInMs(), maxPreemptMS); err != nil {
		return nil, err
	}
	id, err := resolveNode(ctx, s.engine, req.GetNode())
	if err != nil {
		return nil, err
	}
	worker, err := workerOf(ctx, s.engine, id)
	if err != nil {
		return nil, err
	}
	if !s.workers.Preempt(worker, time.Duration(req.GetInMs())*time.Millisecond) {
		return nil, status.Errorf(codes.FailedPrecondition, "node %s is not connected", request.Clip(req.GetNode()))
	}
	node, err := s.describeNode(ctx, id)
	if err != nil {
		return nil, err
	}
	return &volleyv1.PreemptNodeResponse{Node: node}, nil
}

func (s *nodeService) changeNode(ctx context.Context, id string, e *journalv1.Entry) (*volleyv1.Node, error) {
	if _, err := s.engine.Do(ctx, e); err != nil {
		return nil, request.ToStatus(err)
	}
	return s.describeNode(ctx, id)
}

// describeNode returns one node as ListNodes would.
func (s *nodeService) describeNode(ctx context.Context, id string) (*volleyv1.Node, error) {
	var out *volleyv1.Node
	var num uint32
	if err := s.engine.View(ctx, func(st *state.State) {
		if w := st.WorkerByNode(id); w != nil && w.Status != state.NodeGone {
			out, num = nodeOf(st, w, st.SpotPools(time.Now().UnixMilli())), w.Num
		}
	}); err != nil {
		return nil, request.ToStatus(err)
	}
	if out == nil {
		return nil, noNode(id)
	}
	addSessionState(s.workers, out, num)
	return out, nil
}

// CordonDevice implements NodeService.
func (s *nodeService) CordonDevice(ctx context.Context, req *volleyv1.CordonDeviceRequest) (*volleyv1.CordonDeviceResponse, error) {
	if n := utf8.RuneCountInString(req.GetReason()); n > maxReason {
		return nil, request.Invalid("reason has %d characters, at most %d are allowed", n, maxReason)
	}
	d, err := s.setCordon(ctx, req.GetDevice(), true, req.GetReason())
	if err != nil {
		return nil, err
	}
	return &volleyv1.CordonDeviceResponse{Device: d}, nil
}

// UncordonDevice implements NodeService.
func (s *nodeService) UncordonDevice(ctx context.Context, req *volleyv1.UncordonDeviceRequest) (*volleyv1.UncordonDeviceResponse, error) {
	d, err := s.setCordon(ctx, req.GetDevice(), false, "")
	if err != nil {
		return nil, err
	}
	return &volleyv1.UncordonDeviceResponse{Device: d}, nil
}

func (s *nodeService) setCordon(ctx context.Context, name string, cordon bool, reason string) (*volleyv1.DeviceInfo, error) {
	node, uuid, err := s.resolveDevice(ctx, name)
	if err != nil {
		return nil, err
	}
	if _, err := s.engine.Do(ctx, &journalv1.Entry{Op: &journalv1.Entry_DeviceCordon{
		DeviceCordon: &journalv1.DeviceCordon{NodeId: node, Uuid: uuid, Cordon: cordon, Reason: reason},
	}}); err != nil {
		return nil, request.ToStatus(err)
	}
	var found nodeDevices
	if err := eachNode(ctx, s.engine, node, func(st *state.State, w *state.Worker) { found = devicesOf(st, w) }); err != nil {
		return nil, err
	}
	found.addActivity(s.workers)
	for _, d := range found.devices {
		if d.GetUuid() == uuid {
			return d, nil
		}
	}
	return nil, noDevice(name)
}

// minUUIDPrefix is the shortest accepted prefix of a UUID: "GPU-" matches every
// device.
const minUUIDPrefix = 5

// resolveDevice finds a device by its UUID or a unique prefix of it. A present
// device wins over a gone one with the same UUID, because a card may have moved
// to another node.
func (s *nodeService) resolveDevice(ctx context.Context, name string) (node, uuid string, err error) {
	if len(name) < minUUIDPrefix {
		return "", "", request.Invalid("device %q: want a UUID, or at least %d characters of it; `volley gpu ls -o wide` lists them", request.Clip(name), minUUIDPrefix)
	}
	type place struct {
		node, name, uuid string
		gone             bool
	}
	var exact, begin []place
	if err := eachNode(ctx, s.engine, "", func(_ *state.State, w *state.Worker) {
		for i := range w.Devices() {
			d := &w.Devices()[i]
			p := place{w.NodeID(), w.Name(), d.Info.GetUuid(), d.State() == volleyv1.DeviceState_DEVICE_STATE_GONE}
			switch {
			case strings.EqualFold(p.uuid, name):
				exact = append(exact, p)
			case len(p.uuid) > len(name) && strings.EqualFold(p.uuid[:len(name)], name):
				begin = append(begin, p)
			}
		}
	}); err != nil {
		return "", "", err
	}
	found := exact
	if len(found) == 0 {
		found = begin
	}
	if there := slices.DeleteFunc(slices.Clone(found), func(p place) bool { return p.gone }); len(there) > 0 {
		found = there
	}
	switch len(found) {
	case 0:
		return "", "", noDevice(name)
	case 1:
		return found[0].node, found[0].uuid, nil
	}
	var texts []string
	for _, p := range found[:min(len(found), maxAmbiguous)] {
		texts = append(texts, fmt.Sprintf("%s on %s", p.uuid, p.name))
	}
	more := ""
	if n := len(found) - maxAmbiguous; n > 0 {
		more = fmt.Sprintf(" and %d more", n)
	}
	return "", "", status.Errorf(codes.FailedPrecondition, "several devices are called %q: %s%s; give more of the UUID", request.Clip(name), strings.Join(texts, ", "), more)
}
