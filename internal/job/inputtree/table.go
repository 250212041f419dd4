// SPDX-License-Identifier: Apache-2.0

package inputtree

import (
	"crypto/sha256"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Table keeps trees, and each of their nodes once. Which nodes it has follows from the calls of Keep and Release alone, so
// it is the same on all coordinators. The zero value is empty.
type Table struct {
	index
	// treeUses counts the calls of Keep, and nodeUses the kept trees and nodes that point to a node.
	treeUses, nodeUses map[digest]int
}

// Keep adds a use of a tree that a Decoder of this table has returned.
func (t *Table) Keep(tree *Tree) {
	if t.treeUses == nil {
		t.treeUses = map[digest]int{}
		t.nodeUses = map[digest]int{}
	}
	t.treeUses[tree.root.digest]++
	if t.treeUses[tree.root.digest] > 1 {
		return
	}
	t.addTree(tree)
	tree.root.visit(func(n *node) bool {
		t.nodeUses[n.digest]++
		return t.nodeUses[n.digest] == 1
	}, t.addNode)
}

// Release undoes a call of Keep.
func (t *Table) Release(tree *Tree) {
	if !dropUse(t.treeUses, tree.root.digest) {
		return
	}
	kept := t.trees[tree.root.digest]
	t.removeTree(kept)
	kept.root.visit(func(n *node) bool { return dropUse(t.nodeUses, n.digest) }, t.removeNode)
}

// dropUse reports whether it was the last use.
func dropUse(uses map[digest]int, d digest) bool {
	uses[d]--
	if uses[d] > 0 {
		return false
	}
	delete(uses, d)
	return true
}

// Has reports whether the table has the node with that digest, and so all nodes below it.
func (t *Table) Has(nodeDigest []byte) bool {
	return len(nodeDigest) == sha256.Size && t.nodes[digest(nodeDigest)] != nil
}

// Nodes returns the number of nodes.
func (t *Table) Nodes() int { return len(t.nodes) }

// HasList reports whether a list is that of a kept tree, and so is shared already.
func (t *Table) HasList(inputs []*volleyv1.Input) bool {
	return len(inputs) > 0 && t.lists[addressOf(inputs)] != nil
}
