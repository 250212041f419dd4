// SPDX-License-Identifier: Apache-2.0

package batchstep

import (
	"slices"
	"sync"
)

// claim is what one srun needs of its job.
type claim struct {
	// Shares has an item for each of its nodes.
	Shares []share
	// Candidates are the numbers of the job's nodes that it may use. It must use the first Required of them.
	Candidates []int
	Required   int
	// Overlaps says that it neither waits for others nor keeps them waiting.
	Overlaps bool
	// ProcessGroup is that of the srun.
	ProcessGroup int
}

// share is what an srun needs on one node. More than the node has stands for all of it.
type share struct{ CPUs, GPUs int }

// grant answers a claim.
type grant struct {
	// Step counts the grants of a task from 0.
	Step int
	// Places has an item for each share.
	Places []place
}

type place struct {
	Node, CPUs int
	// GPUs count from 0 on each node.
	GPUs []int
}

// ledger knows which CPUs and GPUs of a job the running steps have. It is safe for concurrent use.
type ledger struct {
	allocation *allocation

	mu       sync.Mutex
	nextStep int
	taken    map[*grant]bool
	released chan struct{} // closed and replaced by release
}

func newLedger(a *allocation) *ledger {
	return &ledger{allocation: a, taken: map[*grant]bool{}, released: make(chan struct{})}
}

// await blocks until a claim fits. It returns nil if abandoned is closed first.
func (l *ledger) await(c *claim, abandoned <-chan struct{}) *grant {
	for {
		g, released := l.tryToGrant(c)
		if g != nil {
			return g
		}
		select {
		case <-released:
		case <-abandoned:
			return nil
		}
	}
}

// tryToGrant returns a grant, or else a channel that is closed when it is worth another try.
func (l *ledger) tryToGrant(c *claim) (*grant, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	g := &grant{Step: l.nextStep}
	for i, node := range c.Candidates {
		if len(g.Places) == len(c.Shares) {
			break
		}
		p, fits := l.placeOn(node, c.Shares[len(g.Places)], c.Overlaps)
		if fits {
			g.Places = append(g.Places, p)
		} else if i < c.Required {
			break
		}
	}
	if len(g.Places) < len(c.Shares) {
		return nil, l.released
	}
	slices.SortFunc(g.Places, func(a, b place) int { return a.Node - b.Node })
	l.nextStep++
	if !c.Overlaps {
		l.taken[g] = true
	}
	return g, nil
}

// placeOn needs the lock.
func (l *ledger) placeOn(node int, wanted share, overlaps bool) (p place, fits bool) {
	freeCPUs := l.allocation.Nodes[node].CPUs
	p = place{Node: node, CPUs: min(wanted.CPUs, freeCPUs)}
	var takenGPUs []int
	for g := range l.taken {
		for _, other := range g.Places {
			if other.Node == node && !overlaps {
				freeCPUs -= other.CPUs
				takenGPUs = append(takenGPUs, other.GPUs...)
			}
		}
	}
	gpus := min(wanted.GPUs, l.allocation.GPUsPerNode)
	for gpu := range l.allocation.GPUsPerNode {
		if len(p.GPUs) < gpus && !slices.Contains(takenGPUs, gpu) {
			p.GPUs = append(p.GPUs, gpu)
		}
	}
	return p, p.CPUs <= freeCPUs && len(p.GPUs) == gpus
}

func (l *ledger) release(g *grant) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.taken, g)
	close(l.released)
	l.released = make(chan struct{})
}
