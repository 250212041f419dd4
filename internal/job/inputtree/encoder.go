// SPDX-License-Identifier: Apache-2.0

package inputtree

import (
	"cmp"
	"crypto/sha256"
	"hash/fnv"
	"slices"

	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// fanout is the mean number of inputs in a leaf, and of children in another node.
	fanout = 16
	// maxHeight is that of a root above a million times fanout inputs.
	maxHeight = 5
	// MinInputs is the length of the shortest list that becomes a tree. A shorter one is not worth the hashing.
	MinInputs = fanout
)

// Encoder replaces lists of inputs by trees, in the jobs of one request, entry or snapshot. It sends each node once. The
// inputs must not change while it is in use.
type Encoder struct {
	known *Table
	built index
	// sent has the nodes that the receiver has beside those in known.
	sent map[digest]bool
}

// NewEncoder returns an encoder for a receiver that has a table like known, which may be nil.
func NewEncoder(known *Table) *Encoder {
	return &Encoder{known: cmp.Or(known, &Table{}), sent: map[digest]bool{}}
}

// Fold returns a job with roots in place of its inputs and those of its steps. It does not change spec, and shares all
// other fields with it.
func (e *Encoder) Fold(spec *volleyv1.JobSpec) *volleyv1.JobSpec {
	return rewrite(spec, isWorthATree, func(part *volleyv1.JobSpec) {
		if tree := e.treeOf(part.Inputs); tree != nil {
			part.Inputs = nil
			part.InputRoot = tree.Root()
			part.InputNodes = e.Send(tree)
		}
	})
}

// Send returns the encoded nodes of a tree that the receiver lacks, children first. From then on they count as sent, and
// the tree's list is folded to this tree.
func (e *Encoder) Send(tree *Tree) (nodes [][]byte) {
	e.built.addTree(tree)
	tree.root.visit(e.isUnsent, func(n *node) {
		e.sent[n.digest] = true
		e.built.addNode(n)
		nodes = append(nodes, n.encoded)
	})
	return nodes
}

func (e *Encoder) isUnsent(n *node) bool { return !e.sent[n.digest] && e.known.nodes[n.digest] == nil }

// NodeDigests returns the digests of all nodes that Fold would send for a job, to ask the receiver about them.
func (e *Encoder) NodeDigests(spec *volleyv1.JobSpec) (digests [][]byte) {
	seen := map[digest]bool{}
	for part := range withSteps(spec) {
		if tree := e.treeOf(part.GetInputs()); tree != nil {
			tree.root.visit(func(n *node) bool { return !seen[n.digest] && e.isUnsent(n) }, func(n *node) {
				seen[n.digest] = true
				digests = append(digests, n.digest[:])
			})
		}
	}
	return digests
}

// NoteReceived says that the receiver has the node with a digest from NodeDigests.
func (e *Encoder) NoteReceived(nodeDigest []byte) { e.sent[digest(nodeDigest)] = true }

// UnsentInputs returns the positions of those inputs that are below no node which the receiver has.
func (e *Encoder) UnsentInputs(inputs []*volleyv1.Input) (positions []int) {
	tree := e.treeOf(inputs)
	if tree == nil {
		for i := range inputs {
			positions = append(positions, i)
		}
		return positions
	}
	next := 0
	tree.root.visit(func(n *node) bool {
		if !e.isUnsent(n) {
			next += n.count
			return false
		}
		for range n.inputs {
			positions = append(positions, next)
			next++
		}
		return true
	}, nil)
	return positions
}

// HasLongLists reports whether a job or one of its steps has so many inputs that Fold replaces them.
func HasLongLists(spec *volleyv1.JobSpec) bool { return hasPart(spec, isWorthATree) }

func isWorthATree(spec *volleyv1.JobSpec) bool { return len(spec.GetInputs()) >= MinInputs }

// treeOf returns the tree of a list. It returns nil for a short list, and for one that protobuf cannot encode: the error
// is left to whoever sends the list.
func (e *Encoder) treeOf(inputs []*volleyv1.Input) *Tree {
	if len(inputs) < MinInputs {
		return nil
	}
	if tree := cmp.Or(e.known.lists[addressOf(inputs)], e.built.lists[addressOf(inputs)]); tree != nil {
		return tree
	}
	var level []*node
	for _, run := range cutIntoRuns(inputs, func(in *volleyv1.Input) bool { return endsRun(in, 0) }) {
		leaf, err := e.leafOf(run)
		if err != nil {
			return nil
		}
		level = append(level, leaf)
	}
	for len(level) > 1 {
		level = parentsOf(level)
	}
	tree := &Tree{root: level[0], inputs: inputs}
	e.built.addTree(tree)
	return tree
}

func (e *Encoder) leafOf(run []*volleyv1.Input) (*node, error) {
	for _, leaf := range []*node{e.known.leaves[run[0]], e.built.leaves[run[0]]} {
		if leaf != nil && slices.Equal(leaf.inputs, run) {
			return leaf, nil
		}
	}
	encoded, err := proto.MarshalOptions{Deterministic: true}.Marshal(&volleyv1.InputNode{Inputs: run})
	if err != nil {
		return nil, err
	}
	leaf := &node{digest: sha256.Sum256(encoded), encoded: encoded, inputs: run, count: len(run)}
	e.built.addNode(leaf)
	return leaf, nil
}

// parentsOf returns the level above some nodes of one height.
func parentsOf(level []*node) (parents []*node) {
	height := level[0].height + 1
	isLast := height == maxHeight || len(level) <= fanout
	for _, children := range cutIntoRuns(level, func(n *node) bool { return !isLast && endsRun(n.lastInput(), height) }) {
		parent := &node{children: children, height: height}
		message := &volleyv1.InputNode{}
		for _, child := range children {
			parent.count += child.count
			message.Children = append(message.Children, child.digest[:])
		}
		parent.encoded, _ = proto.Marshal(message) // only strings can be invalid
		parent.digest = sha256.Sum256(parent.encoded)
		parents = append(parents, parent)
	}
	return parents
}

// cutIntoRuns cuts a list after each element for which isEnd is true.
func cutIntoRuns[E any](list []E, isEnd func(E) bool) (runs [][]E) {
	start := 0
	for i, element := range list {
		if i == len(list)-1 || isEnd(element) {
			runs = append(runs, list[start:i+1:i+1])
			start = i + 1
		}
	}
	return runs
}

// endsRun reports whether a node of that height ends with an input. It depends on the path alone, so an edit moves no end.
func endsRun(in *volleyv1.Input, height int) bool {
	hash := fnv.New64a()
	_, _ = hash.Write([]byte(in.GetPath()))         // it never fails
	bits := hash.Sum64() * 0x9e3779b97f4a7c15 >> 32 // FNV alone spreads the last letters of a path badly
	for range height {
		bits /= fanout
	}
	return bits%fanout == 0
}
