// SPDX-License-Identifier: Apache-2.0

package inputtree

import (
	"crypto/sha256"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// digest is the SHA-256 of an encoded volleyv1.InputNode.
type digest = [sha256.Size]byte

// node is a decoded volleyv1.InputNode. It never changes.
type node struct {
	digest  digest
	encoded []byte
	// A leaf has inputs, and any other node has children.
	inputs   []*volleyv1.Input
	children []*node
	// count is the number of inputs below it, and height is 0 for a leaf.
	count, height int
}

// appendInputs appends the inputs below the node.
func (n *node) appendInputs(list []*volleyv1.Input) []*volleyv1.Input {
	for _, child := range n.children {
		list = child.appendInputs(list)
	}
	return append(list, n.inputs...)
}

// lastInput returns the input at the node's right end.
func (n *node) lastInput() *volleyv1.Input {
	if n.height > 0 {
		return n.children[len(n.children)-1].lastInput()
	}
	return n.inputs[len(n.inputs)-1]
}

// visit calls enter for the node, and goes on to its children if that returns true. It then calls leave, unless that is nil.
func (n *node) visit(enter func(*node) bool, leave func(*node)) {
	if !enter(n) {
		return
	}
	for _, child := range n.children {
		child.visit(enter, leave)
	}
	if leave != nil {
		leave(n)
	}
}

// Tree is a list of inputs with the nodes that stand for it.
type Tree struct {
	root   *node
	inputs []*volleyv1.Input
}

// Root returns the digest by which a job names the tree.
func (t *Tree) Root() []byte { return t.root.digest[:] }

// listAddress tells a list in memory from all others, without a look at its elements.
type listAddress struct {
	first  **volleyv1.Input
	length int
}

func addressOf(inputs []*volleyv1.Input) listAddress { return listAddress{&inputs[0], len(inputs)} }

// index finds nodes and trees. The zero value is empty.
type index struct {
	nodes map[digest]*node
	trees map[digest]*Tree
	// These spare the encoding and hashing of inputs that are shared in memory. leaves are by their first input.
	leaves map[*volleyv1.Input]*node
	lists  map[listAddress]*Tree
}

func (x *index) makeMaps() {
	if x.nodes == nil {
		*x = index{nodes: map[digest]*node{}, trees: map[digest]*Tree{}, leaves: map[*volleyv1.Input]*node{}, lists: map[listAddress]*Tree{}}
	}
}

func (x *index) addNode(n *node) {
	x.makeMaps()
	x.nodes[n.digest] = n
	if n.height == 0 {
		x.leaves[n.inputs[0]] = n
	}
}

func (x *index) removeNode(n *node) {
	delete(x.nodes, n.digest)
	if n.height == 0 {
		delete(x.leaves, n.inputs[0])
	}
}

func (x *index) addTree(t *Tree) {
	x.makeMaps()
	x.trees[t.root.digest] = t
	x.lists[addressOf(t.inputs)] = t
}

func (x *index) removeTree(t *Tree) {
	delete(x.trees, t.root.digest)
	delete(x.lists, addressOf(t.inputs))
}
