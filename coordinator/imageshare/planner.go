// SPDX-License-Identifier: Apache-2.0

package imageshare

import (
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// reconnectGrace is how long nobody is told to pull an image for which a node has waited in an earlier
// session. After a change of leader, the node that pulls or has it may take two seconds longer to connect.
const reconnectGrace = 3 * time.Second

// Node is a connected worker.
type Node struct {
	Worker uint32
	Hello  *volleyv1.Hello
	// Network is the same for nodes that can copy from each other.
	Network string
}

// Order tells a worker where to get an image.
type Order struct {
	Worker uint32
	Source *volleyv1.ImageSource
}

// reporter is a node and its last report.
type reporter struct {
	Node
	report  *volleyv1.NodeImages
	members map[string]*member // by NodeImage.id
}

type swarmKey struct{ id, network string }

// Planner answers the reports of nodes with orders. A report takes time in proportion to its images and
// the resulting orders, whatever the number of nodes.
type Planner struct {
	nodes  map[uint32]*reporter
	swarms map[swarmKey]*swarm
	// busy are the swarms in which some node is getting the image.
	busy map[*swarm]bool
}

// New returns a planner that knows no node.
func New() *Planner {
	return &Planner{nodes: map[uint32]*reporter{}, swarms: map[swarmKey]*swarm{}, busy: map[*swarm]bool{}}
}

// Report replaces what is known of a node's images. The report must not be modified afterwards.
func (p *Planner) Report(node Node, report *volleyv1.NodeImages, now time.Time) (orders []Order) {
	r, known := p.nodes[node.Worker]
	if !known {
		r = &reporter{Node: node}
		p.nodes[node.Worker] = r
	}
	before := r.members
	r.report, r.members = report, make(map[string]*member, len(report.GetImages()))
	for _, img := range report.GetImages() {
		id := img.GetId()
		if r.members[id] != nil {
			continue
		}
		m := before[id]
		if delete(before, id); m == nil {
			m = p.swarmOf(swarmKey{id, r.Network}).add(&r.Node)
		}
		r.members[id] = m
		if !known && img.GetState() == waiting {
			m.swarm.noPullBefore = now.Add(reconnectGrace)
		}
		m.swarm.update(m, img, now)
		orders = p.plan(orders, m.swarm, now)
	}
	for _, m := range before {
		m.swarm.remove(m)
		orders = p.plan(orders, m.swarm, now)
	}
	return orders
}

// Leave forgets a worker whose session has ended.
func (p *Planner) Leave(worker uint32, now time.Time) []Order {
	orders := p.Report(Node{Worker: worker}, nil, now)
	delete(p.nodes, worker)
	return orders
}

// Tick replaces the nodes that have stalled. Call it about once a second while Busy.
func (p *Planner) Tick(now time.Time) (orders []Order) {
	for s := range p.busy {
		s.expire(now)
		orders = p.plan(orders, s, now)
	}
	return orders
}

func (p *Planner) swarmOf(key swarmKey) *swarm {
	if p.swarms[key] == nil {
		p.swarms[key] = &swarm{key: key}
	}
	return p.swarms[key]
}

// plan appends the orders of a swarm that has changed.
func (p *Planner) plan(orders []Order, s *swarm, now time.Time) []Order {
	orders = s.assign(orders, now)
	if s.isBusy() {
		p.busy[s] = true
		return orders
	}
	delete(p.busy, s)
	if s.size == 0 {
		delete(p.swarms, s.key)
	}
	return orders
}

// Busy reports whether any node is getting an image.
func (p *Planner) Busy() bool { return len(p.busy) > 0 }

// Images returns the last report of a worker, or nil. It must not be modified.
func (p *Planner) Images(worker uint32) *volleyv1.NodeImages {
	if r := p.nodes[worker]; r != nil {
		return r.report
	}
	return nil
}

// Advancing returns, by worker, the ids of the images that it is getting, or waits for while others get
// them. It leaves out what has stalled.
func (p *Planner) Advancing() map[uint32][]string {
	ids := map[uint32][]string{}
	for s := range p.busy {
		// A queued member is never stuck: when what it waits for stalls, it gets an order.
		for _, m := range s.members(rolePuller, roleCopier, roleQueued) {
			ids[m.node.Worker] = append(ids[m.node.Worker], s.key.id)
		}
	}
	return ids
}

// Wait describes those workers that are getting the image with the given id; nil: none is.
func (p *Planner) Wait(ids map[uint32]string) *volleyv1.ImageWait {
	var longest *member
	var nodes uint32
	for worker, id := range ids {
		r := p.nodes[worker]
		if r == nil || !isOnItsWay(r.members[id].report()) {
			continue
		}
		if nodes++; longest == nil || r.members[id].isShownBefore(longest) {
			longest = r.members[id]
		}
	}
	if longest == nil {
		return nil
	}
	shown := longest.swarm.awaitedBy(longest)
	return &volleyv1.ImageWait{Nodes: nodes, NodeName: shown.node.Hello.GetName(), Image: shown.image}
}

// isOnItsWay reports whether a node waits for the image, pulls it or copies it. img may be nil.
func isOnItsWay(img *volleyv1.NodeImage) bool {
	state := img.GetState()
	return state == waiting || state == pulling || state == copying
}
