// SPDX-License-Identifier: Apache-2.0

package slurmface

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/cmd/internal/folder"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// clusterName is also the SLURM_CLUSTER_NAME of tasks.
	clusterName = "volley"
	// defaultPartition is the queue of the jobs that name none.
	defaultPartition = "default"
)

// partition is a queue, and the nodes that may run its jobs.
type partition struct {
	*volleyv1.Queue
	nodes []node
}

func (p partition) isDefault() bool { return p.GetName() == defaultPartition }

func (p partition) maxTime() time.Duration {
	return time.Duration(p.GetMaxTimeoutMs()) * time.Millisecond
}

func (p partition) defaultTime() time.Duration {
	return time.Duration(p.GetDefaultTimeoutMs()) * time.Millisecond
}

// availability is in lower case. A partition that drains takes no new jobs.
func (p partition) availability() string {
	if p.GetDisabled() {
		return "drain"
	}
	return "up"
}

type node struct{ *volleyv1.Node }

func (n node) cpus() int { return countCPUs(n.GetCapacity()) }

func (n node) usedCPUs() int { return min(countCPUs(n.GetUsed()), n.cpus()) }

func (n node) takesWork() bool { return n.GetState() == volleyv1.NodeState_NODE_STATE_READY }

// features are its labels.
func (n node) features() string {
	var features []string
	for _, label := range n.GetLabels() {
		features = append(features, strings.TrimSuffix(label.GetKey()+"="+label.GetValue(), "="))
	}
	return orNull(strings.Join(features, ","))
}

// nodeState has the names of a state for sinfo and scontrol.
type nodeState struct{ short, long, ofScontrol string }

func (n node) state() nodeState {
	switch state := n.GetState(); {
	case state == volleyv1.NodeState_NODE_STATE_DRAINING:
		return nodeState{"drng", "draining", "MIXED+DRAIN"}
	case state == volleyv1.NodeState_NODE_STATE_DRAINED:
		return nodeState{"drain", "drained", "IDLE+DRAIN"}
	case !n.takesWork():
		return nodeState{"down*", "down*", "DOWN+NOT_RESPONDING"}
	case n.usedCPUs() == 0:
		return nodeState{"idle", "idle", "IDLE"}
	case n.usedCPUs() < n.cpus():
		return nodeState{"mix", "mixed", "MIXED"}
	}
	return nodeState{"alloc", "allocated", "ALLOCATED"}
}

// readPartitions returns the default partition first. Where a submit would start a worker, this machine is a node.
func readPartitions(ctx context.Context, f *Face) ([]partition, error) {
	var nodes []node
	var queues []*volleyv1.QueueInfo
	lacksOwnWorker := true
	err := withQueue(ctx, f, func(s *folder.Session) error {
		lacksOwnWorker = s.LacksWorker()
		listed, err := s.Nodes(ctx)
		for _, n := range listed {
			nodes = append(nodes, node{n})
		}
		if err == nil {
			queues, err = s.Queues(ctx)
		}
		return err
	})
	if err == nil && lacksOwnWorker {
		nodes, err = addOwnMachine(nodes)
	}
	nodes = slices.DeleteFunc(nodes, func(n node) bool { return n.GetState() == volleyv1.NodeState_NODE_STATE_LEFT })
	slices.SortFunc(nodes, func(a, b node) int { return cmp.Compare(a.GetName(), b.GetName()) })
	return assignNodes(queues, nodes), err
}

// addOwnMachine takes the place of what is left of this machine's last worker, and keeps the GPUs that it has found.
func addOwnMachine(nodes []node) ([]node, error) {
	name, err := os.Hostname()
	if err != nil {
		return nil, fmt.Errorf("name of this machine: %w", err)
	}
	own := &volleyv1.Node{Name: name, State: volleyv1.NodeState_NODE_STATE_READY, Capacity: new(folder.WorkerOptions).FindMachineSize()}
	isOwn := func(n node) bool { return n.GetName() == name }
	if at := slices.IndexFunc(nodes, isOwn); at >= 0 {
		own.Capacity.Gpu = nodes[at].GetCapacity().GetGpu()
	}
	return append(slices.DeleteFunc(nodes, isOwn), node{own}), nil
}

func assignNodes(queues []*volleyv1.QueueInfo, nodes []node) []partition {
	partitions := []partition{{Queue: &volleyv1.Queue{Name: defaultPartition}, nodes: nodes}}
	for _, info := range queues {
		p := partition{Queue: info.GetQueue()}
		for _, n := range nodes {
			if allows(p.GetPools(), cmp.Or(n.GetPool(), "volley")) {
				p.nodes = append(p.nodes, n)
			}
		}
		if p.isDefault() {
			partitions[0] = p
		} else {
			partitions = append(partitions, p)
		}
	}
	return partitions
}

func listNodeNames(nodes []node) (names []string) {
	for _, n := range nodes {
		names = append(names, n.GetName())
	}
	return names
}
