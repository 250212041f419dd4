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

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxDrainMS is the longest deadline of a drain, a leap year: more is a mistake
// in the unit.
const maxDrainMS = 366 * 24 * 3600 * 1000

// DrainNode implements NodeService.
func (s *nodeService) DrainNode(ctx context.Context, req *volleyv1.DrainNodeRequest) (*volleyv1.DrainNodeResponse, error) {
	if req.DeadlineMs != nil && (req.GetDeadlineMs() < 0 || req.GetDeadlineMs() > maxDrainMS) {
		return nil, invalid("deadline_ms %d is not in [0, %d]", req.GetDeadlineMs(), int64(maxDrainMS))
	}
	if n := utf8.RuneCountInString(req.GetReason()); n > maxReason {
		return nil, invalid("reason has %d characters, at most %d are allowed", n, maxReason)
	}
	id, err := nodeID(ctx, s.engine, req.GetNode())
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
	id, err := nodeID(ctx, s.engine, req.GetNode())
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
	id, err := nodeID(ctx, s.engine, req.GetNode())
	if err != nil {
		return nil, err
	}
	node, err := s.node(ctx, id)
	if err != nil {
		return nil, err
	}
	if _, err := s.engine.Do(ctx, &journalv1.Entry{Op: &journalv1.Entry_NodeForget{NodeForget: &journalv1.NodeForget{NodeIds: []string{id}}}}); err != nil {
		return nil, toStatus(err)
	}
	return &volleyv1.RemoveNodeResponse{Node: node}, nil
}

// maxPreemptMS is longer than any cloud's preemption notice.
const maxPreemptMS = 3600 * 1000

// PreemptNode implements NodeService.
func (s *nodeService) PreemptNode(ctx context.Context, req *volleyv1.PreemptNodeRequest) (*volleyv1.PreemptNodeResponse, error) {
	if err := inRange("in_ms", req.GetInMs(), maxPreemptMS); err != nil {
		return nil, err
	}
	id, err := nodeID(ctx, s.engine, req.GetNode())
	if err != nil {
		return nil, err
	}
	worker, err := workerOf(ctx, s.engine, id)
	if err != nil {
		return nil, err
	}
	if !s.workers.Preempt(worker, time.Duration(req.GetInMs())*time.Millisecond) {
		return nil, status.Errorf(codes.FailedPrecondition, "node %s is not connected", clip(req.GetNode()))
	}
	node, err := s.node(ctx, id)
	if err != nil {
		return nil, err
	}
	return &volleyv1.PreemptNodeResponse{Node: node}, nil
}

// workerOf returns the number of a node's worker, or 0.
func workerOf(ctx context.Context, eng Engine, id string) (num uint32, err error) {
	err = eng.View(ctx, func(st *state.State) {
		if w := st.WorkerByNode(id); w != nil {
			num = w.Num
		}
	})
	return num, toStatus(err)
}

func (s *nodeService) changeNode(ctx context.Context, id string, e *journalv1.Entry) (*volleyv1.Node, error) {
	if _, err := s.engine.Do(ctx, e); err != nil {
		return nil, toStatus(err)
	}
	return s.node(ctx, id)
}

// describeNode returns one node as ListNodes would.
func (s *nodeService) node(ctx context.Context, id string) (*volleyv1.Node, error) {
	var out *volleyv1.Node
	var num uint32
	if err := s.engine.View(ctx, func(st *state.State) {
		if w := st.WorkerByNode(id); w != nil && w.Status != state.NodeGone {
			out, num = nodeOf(st, w, st.SpotPools(time.Now().UnixMilli())), w.Num
		}
	}); err != nil {
		return nil, toStatus(err)
	}
	if out == nil {
		return nil, noNode(id)
	}
	noteSession(s.workers, out, num)
	return out, nil
}

// addSessionState adds to a node what only its session knows.
func noteSession(workers Workers, node *volleyv1.Node, num uint32) {
	connected, at := workers.LastHeard(num)
	if !at.IsZero() {
		node.LastSeenAt = at.UnixMilli()
	}
	gone := node.State == volleyv1.NodeState_NODE_STATE_LOST || node.State == volleyv1.NodeState_NODE_STATE_LEFT
	if !connected && !gone {
		node.State = volleyv1.NodeState_NODE_STATE_DISCONNECTED
	}
	node.Disk = workers.Disk(num)
}

func noNode(name string) error {
	return status.Errorf(codes.NotFound, "there is no node %q: `volley nodes` lists them", clip(name))
}

// maxAmbiguous is how many matches the error about an ambiguous name lists.
const maxNamed = 10

// resolveNode returns the id of the node with the given id or unique name.
func nodeID(ctx context.Context, eng Engine, name string) (string, error) {
	if name == "" {
		return "", invalid("node is empty: want the name or the id of a node")
	}
	var id string
	var named []string
	if err := eng.View(ctx, func(st *state.State) {
		if w := st.WorkerByNode(name); w != nil && w.Status != state.NodeGone {
			id = name
			return
		}
		for _, w := range st.Workers() {
			if w.Name() == name {
				id = w.NodeID()
				named = append(named, fmt.Sprintf("%s (%s)", id, strings.TrimPrefix(w.Proto(st).GetState().String(), "NODE_STATE_")))
			}
		}
	}); err != nil {
		return "", toStatus(err)
	}
	switch {
	case id == "":
		return "", noNode(name)
	case len(named) > 1:
		slices.Sort(named)
		more := ""
		if n := len(named) - maxNamed; n > 0 {
			named, more = named[:maxNamed], fmt.Sprintf(" and %d more", n)
		}
		return "", status.Errorf(codes.FailedPrecondition, "several nodes are called %q: %s%s; name one by its id", clip(name), strings.Join(named, ", "), more)
	}
	return id, nil
}
