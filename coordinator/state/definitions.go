// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"maps"
	"math"
	"slices"

	"github.com/google/btree"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/job/definition"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

type definitionTree = btree.BTreeG[*volleyv1.Definition]

// Definitions has the job definitions. They are replaced, never written to, so readers may keep them.
//
// Some clients register a definition for every job. So they are in B-trees: no entry, page or freeze
// costs more with their number.
type Definitions struct {
	// These are ordered by name and revision. withFiles has the active ones that may need blobs.
	all, active, inactive, withFiles *definitionTree
	// expiring has the inactive ones in the order of their deregistration.
	expiring *definitionTree
	// purgedNewest has the newest revision of a name if that was purged and older ones were not.
	purgedNewest map[string]uint32
}

func newDefinitions() Definitions {
	const degree = 16
	byID := func(a, b *volleyv1.Definition) bool { return compareDefinitions(a, b) < 0 }
	return Definitions{
		all: btree.NewG(degree, byID), active: btree.NewG(degree, byID), inactive: btree.NewG(degree, byID), withFiles: btree.NewG(degree, byID),
		expiring: btree.NewG(degree, func(a, b *volleyv1.Definition) bool {
			return cmp.Or(cmp.Compare(a.GetDeregisteredAt(), b.GetDeregisteredAt()), compareDefinitions(a, b)) < 0
		}),
		purgedNewest: map[string]uint32{},
	}
}

func compareDefinitions(a, b *volleyv1.Definition) int {
	return cmp.Or(cmp.Compare(a.GetName(), b.GetName()), cmp.Compare(a.GetRevision(), b.GetRevision()))
}

// Get returns one revision; nil if there is none.
func (t *Definitions) Get(name string, revision uint32) *volleyv1.Definition {
	d, _ := t.all.Get(&volleyv1.Definition{Name: name, Revision: revision})
	return d
}

// Ascending iterates by name and revision, beginning at those given. active selects the active or the
// inactive revisions; nil: all.
func (t *Definitions) Ascending(active *bool, name string, revision uint32) iter.Seq[*volleyv1.Definition] {
	return func(yield func(*volleyv1.Definition) bool) {
		t.treeOf(active).AscendGreaterOrEqual(&volleyv1.Definition{Name: name, Revision: revision}, yield)
	}
}

// Descending iterates over the revisions of one name, from the given one down. For active see Ascending.
func (t *Definitions) Descending(active *bool, name string, revision uint32) iter.Seq[*volleyv1.Definition] {
	return func(yield func(*volleyv1.Definition) bool) {
		t.treeOf(active).DescendRange(&volleyv1.Definition{Name: name, Revision: revision}, &volleyv1.Definition{Name: name}, yield)
	}
}

func (t *Definitions) treeOf(active *bool) *definitionTree {
	switch {
	case active == nil:
		return t.all
	case *active:
		return t.active
	}
	return t.inactive
}

// WithFiles lists the active definitions that have inputs, a data set or the layers of an image.
func (t *Definitions) WithFiles() []*volleyv1.Definition {
	return slices.Collect(func(yield func(*volleyv1.Definition) bool) { t.withFiles.Ascend(yield) })
}

// Inactive is the number of revisions that were deregistered and not yet purged.
func (t *Definitions) Inactive() int { return t.expiring.Len() }

// Expiring iterates over the inactive revisions in the order in which they are purged.
func (t *Definitions) Expiring(yield func(*volleyv1.Definition) bool) { t.expiring.Ascend(yield) }

// Newest is the highest number that a revision of the name has had; 0: none is kept.
func (t *Definitions) Newest(name string) uint32 {
	for d := range t.Descending(nil, name, math.MaxUint32) {
		return max(d.GetRevision(), t.purgedNewest[name])
	}
	return 0
}

func (t *Definitions) register(op *volleyv1.Definition, now int64) (Result, error) {
	if err := checkDefinition(op); err != nil {
		return Result{}, err
	}
	newest := t.Newest(op.GetName())
	if newest == math.MaxUint32 {
		return Result{}, fmt.Errorf("definition %q: %w: its revisions are used up: choose another name", op.GetName(), ErrConflict)
	}
	d := proto.CloneOf(op)
	d.Revision, d.RegisteredAt, d.DeregisteredAt = newest+1, now, 0
	delete(t.purgedNewest, d.GetName())
	t.insert(d)
	return Result{Revision: d.GetRevision()}, nil
}

func checkDefinition(d *volleyv1.Definition) error {
	if name, revision, ok := definition.ParseID(d.GetName()); !ok || revision != 0 {
		return fmt.Errorf("definition: %w: %q is not a name", ErrInvalid, name)
	}
	if d.GetSpec() == nil {
		return fmt.Errorf("definition %q: %w: it has no spec", d.GetName(), ErrInvalid)
	}
	return nil
}

// findByID finds NAME:REVISION.
func (t *Definitions) findByID(id string) (*volleyv1.Definition, error) {
	name, revision, ok := definition.ParseID(id)
	if d := t.Get(name, revision); ok && d != nil {
		return d, nil
	}
	return nil, fmt.Errorf("definition %q: %w", id, ErrNotFound)
}

func (t *Definitions) deregister(id string, now int64) (Result, error) {
	d, err := t.findByID(id)
	if err != nil || d.GetDeregisteredAt() != 0 {
		return Result{Existed: err == nil}, err
	}
	t.replaceWithChanged(d, func(d *volleyv1.Definition) { d.DeregisteredAt = max(now, 1) })
	return Result{}, nil
}

// replaceWithChanged stores a changed copy of d.
func (t *Definitions) replaceWithChanged(d *volleyv1.Definition, change func(*volleyv1.Definition)) {
	t.remove(d)
	d = proto.CloneOf(d)
	change(d)
	t.insert(d)
}

// purge forgets the first count of Expiring.
func (t *Definitions) purge(count uint32) error {
	if count == 0 || int64(count) > int64(t.Inactive()) {
		return fmt.Errorf("purge of %d definitions: %w: %d are inactive", count, ErrConflict, t.Inactive())
	}
	for range count {
		d, _ := t.expiring.Min()
		name := d.GetName()
		newest := t.Newest(name)
		t.remove(d)
		delete(t.purgedNewest, name)
		if kept := t.Newest(name); kept != 0 && kept < newest {
			t.purgedNewest[name] = newest
		}
	}
	return nil
}

func (t *Definitions) insert(d *volleyv1.Definition) {
	for _, tree := range t.treesWith(d) {
		tree.ReplaceOrInsert(d)
	}
}

func (t *Definitions) remove(d *volleyv1.Definition) {
	for _, tree := range t.treesWith(d) {
		tree.Delete(d)
	}
}

// treesWith returns the trees that d belongs in.
func (t *Definitions) treesWith(d *volleyv1.Definition) []*definitionTree {
	spec := d.GetSpec()
	switch {
	case d.GetDeregisteredAt() != 0:
		return []*definitionTree{t.all, t.inactive, t.expiring}
	case len(spec.GetInputs()) > 0, spec.GetEnvironment() != nil, spec.GetSpace().GetMap() != nil, len(spec.GetContainer().GetImage().GetVariants()) > 0:
		return []*definitionTree{t.all, t.active, t.withFiles}
	}
	return []*definitionTree{t.all, t.active}
}

// snapshot returns the frames of all definitions as they are now. Another goroutine may iterate over them.
func (t *Definitions) snapshot() iter.Seq[*journalv1.SnapshotFrame] {
	all, purged := t.all.Clone(), maps.Clone(t.purgedNewest)
	return func(yield func(*journalv1.SnapshotFrame) bool) {
		more := true
		all.Ascend(func(d *volleyv1.Definition) bool {
			more = yield(&journalv1.SnapshotFrame{Frame: &journalv1.SnapshotFrame_Definition{Definition: d}})
			return more
		})
		for _, name := range slices.Sorted(maps.Keys(purged)) {
			id := definition.ID(&volleyv1.Definition{Name: name, Revision: purged[name]})
			more = more && yield(&journalv1.SnapshotFrame{Frame: &journalv1.SnapshotFrame_PurgedDefinition{PurgedDefinition: id}})
		}
	}
}

func (t *Definitions) restore(d *volleyv1.Definition) error {
	if d.GetRevision() == 0 || t.all.Has(d) {
		return fmt.Errorf("definition %s has no number of its own", definition.ID(d))
	}
	t.insert(d)
	return checkDefinition(d)
}

func (t *Definitions) restorePurged(id string) error {
	name, revision, ok := definition.ParseID(id)
	if !ok {
		return fmt.Errorf("purged definition %q: want NAME:REVISION", id)
	}
	t.purgedNewest[name] = revision
	return nil
}

func (t *Definitions) check() error {
	memberships := 0
	for d := range t.Ascending(nil, "", 0) {
		for _, tree := range t.treesWith(d) {
			if listed, _ := tree.Get(d); listed != d {
				return fmt.Errorf("definition %s is missing from an index", definition.ID(d))
			}
			memberships++
		}
	}
	if memberships != t.all.Len()+t.active.Len()+t.inactive.Len()+t.withFiles.Len()+t.expiring.Len() {
		return errors.New("an index of definitions has one that does not belong there")
	}
	for name, revision := range t.purgedNewest {
		if t.Newest(name) != revision || t.Get(name, revision) != nil {
			return fmt.Errorf("definition %s:%d counts as the newest of its name, and as purged", name, revision)
		}
	}
	return nil
}
