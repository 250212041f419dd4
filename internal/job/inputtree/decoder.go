// SPDX-License-Identifier: Apache-2.0

package inputtree

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

var (
	// ErrMissing means that a node was neither sent nor in the table. The sender should send all nodes.
	ErrMissing = errors.New("a part of the job's list of files was not sent")
	// ErrInvalid means that the nodes are no tree of inputs.
	ErrInvalid = errors.New("the job's list of files is malformed")
)

// A few nodes can stand for any number of inputs, by naming a child many times. These bounds are far above what job files give.
const (
	maxInputsOfTree = 1 << 20
	maxInputsOfFlow = 32 << 20
)

// Decoder undoes an Encoder. It does not change its table.
type Decoder struct {
	known    *Table
	received index
}

// NewDecoder returns a decoder that takes the nodes which were not sent from known, which may be nil.
func NewDecoder(known *Table) *Decoder { return &Decoder{known: cmp.Or(known, &Table{})} }

// Unfold returns a job with the inputs in place of its root and those of its steps, and the trees that they stood for.
// It does not change spec, and shares all other fields with it.
func (d *Decoder) Unfold(spec *volleyv1.JobSpec) (unfolded *volleyv1.JobSpec, trees []*Tree, err error) {
	unfolded = rewrite(spec, hasTree, func(*volleyv1.JobSpec) {})
	if unfolded == spec {
		return spec, nil, nil
	}
	trees, err = d.UnfoldInPlace(unfolded)
	return unfolded, trees, err
}

// UnfoldInPlace is Unfold for a job that belongs to the caller.
func (d *Decoder) UnfoldInPlace(spec *volleyv1.JobSpec) (trees []*Tree, _ error) {
	total := 0
	for part := range withSteps(spec) {
		if !hasTree(part) {
			continue
		}
		if len(part.GetInputs()) > 0 {
			return nil, fmt.Errorf("%w: it has both inputs and input_root", ErrInvalid)
		}
		if err := d.Receive(part.GetInputNodes()); err != nil {
			return nil, err
		}
		tree, err := d.Tree(part.GetInputRoot())
		if err != nil {
			return nil, err
		}
		total += len(tree.inputs)
		if total > maxInputsOfFlow {
			return nil, fmt.Errorf("%w: its steps have more than %d files in all", ErrInvalid, maxInputsOfFlow)
		}
		part.Inputs = tree.inputs
		part.InputRoot = nil
		part.InputNodes = nil
		if !slices.Contains(trees, tree) {
			trees = append(trees, tree)
		}
	}
	return trees, nil
}

// IsFolded reports whether a job or one of its steps has a tree in place of its inputs.
func IsFolded(spec *volleyv1.JobSpec) bool { return hasPart(spec, hasTree) }

func hasTree(spec *volleyv1.JobSpec) bool {
	return len(spec.GetInputRoot()) > 0 || len(spec.GetInputNodes()) > 0
}

// Receive takes the nodes from Encoder.Send.
func (d *Decoder) Receive(nodes [][]byte) error {
	for _, encoded := range nodes {
		n := &node{digest: sha256.Sum256(encoded), encoded: encoded}
		if d.findNode(n.digest) != nil {
			continue
		}
		if err := d.decode(n); err != nil {
			return err
		}
		d.received.addNode(n)
	}
	return nil
}

// decode fills in a node from its encoding.
func (d *Decoder) decode(n *node) error {
	var message volleyv1.InputNode
	if err := proto.Unmarshal(n.encoded, &message); err != nil {
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	if (len(message.GetInputs()) == 0) == (len(message.GetChildren()) == 0) {
		return fmt.Errorf("%w: a node needs either inputs or children", ErrInvalid)
	}
	n.inputs = message.GetInputs()
	n.count = len(n.inputs)
	for _, childDigest := range message.GetChildren() {
		child, err := d.requireNode(childDigest)
		if err != nil {
			return err
		}
		n.children = append(n.children, child)
		n.count += child.count
		n.height = max(n.height, child.height+1)
	}
	if n.count > maxInputsOfTree || n.height > maxHeight {
		return fmt.Errorf("%w: it has more than %d files, or more than %d levels", ErrInvalid, maxInputsOfTree, maxHeight+1)
	}
	return nil
}

// Tree returns the tree with a root that is in the table or was received.
func (d *Decoder) Tree(root []byte) (*Tree, error) {
	n, err := d.requireNode(root)
	if err != nil {
		return nil, err
	}
	tree := cmp.Or(d.known.trees[n.digest], d.received.trees[n.digest])
	if tree == nil {
		tree = &Tree{root: n, inputs: n.appendInputs(make([]*volleyv1.Input, 0, n.count))}
		d.received.addTree(tree)
	}
	return tree, nil
}

func (d *Decoder) findNode(nodeDigest digest) *node {
	return cmp.Or(d.known.nodes[nodeDigest], d.received.nodes[nodeDigest])
}

func (d *Decoder) requireNode(nodeDigest []byte) (*node, error) {
	if len(nodeDigest) != sha256.Size {
		return nil, fmt.Errorf("%w: a digest has %d bytes, a SHA-256 has %d", ErrInvalid, len(nodeDigest), sha256.Size)
	}
	n := d.findNode(digest(nodeDigest))
	if n == nil {
		return nil, ErrMissing
	}
	return n, nil
}
