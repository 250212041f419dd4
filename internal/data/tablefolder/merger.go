// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"sync"

	"github.com/volley-batch/volley/internal/data/destination"
	"github.com/volley-batch/volley/internal/data/parquetpart"
	"github.com/volley-batch/volley/sharding"
)

const (
	// firstMergedID begins the ids in the names of merged files. A task draws one of them once in 250 million parts,
	// and then only its footer is read more often.
	firstMergedID = 18446744000000000000
	// mergesAtOnce are staged before the first is published. The manifest is stored once for them.
	mergesAtOnce = 16
)

// merger makes and changes the merged files of a Publisher. It has one step, which replaces some published files by
// one: the new file enters the table before the old ones leave it.
type merger struct{ publisher *Publisher }

// merge is such a step.
type merge struct {
	old []*partFile
	// parts are those of the old files that the new one gets. Each is the chosen file of its tablePart.
	parts []*partFile
	// staged has the new file as its chosen one; nil: there is none.
	staged *tablePart
}

// mergeSmallFiles comes after updateTable, when each part is in one published file.
func (m merger) mergeSmallFiles(ctx context.Context, parts []*tablePart, rule mergeRule) error {
	planned, err := m.planMerges(ctx, parts, rule)
	if err != nil {
		return err
	}
	for groups := range slices.Chunk(planned, mergesAtOnce) {
		var merges []*merge
		for _, files := range groups {
			merges = append(merges, &merge{old: files, parts: slices.SortedFunc(slices.Values(listPartsOf(files)), byFirstRecord)})
		}
		if err := m.mergeUnlessChanged(ctx, merges); err != nil {
			return fmt.Errorf("merge small parts: %w", err)
		}
	}
	return nil
}

// planMerges looks closer only at the files that it would merge otherwise.
func (m merger) planMerges(ctx context.Context, parts []*tablePart, rule mergeRule) ([][]*partFile, error) {
	var chosen []*partFile
	for _, t := range parts {
		if t.chosen != nil && t.chosen.isPublished {
			chosen = append(chosen, t.chosen)
		}
	}
	all := slices.Concat(listFilesOf(chosen), m.publisher.whole.staying)
	small := slices.DeleteFunc(listFilesOf(chosen), func(f *partFile) bool { return !isSmall(f) })
	if len(rule.groupFiles(all, small)) == 0 {
		return nil, nil
	}
	hasNoDigest, err := m.findFilesWithoutDigest(ctx, small)
	if err != nil {
		return nil, err
	}
	if rule.needsDigests {
		small = slices.DeleteFunc(small, func(f *partFile) bool { return hasNoDigest[f] })
	}
	for _, f := range small {
		f.access = readAccess(f.path)
	}
	unchanged, err := m.dropChangedFiles(ctx, slices.Concat(rule.groupFiles(all, small)...), hasNoDigest)
	return rule.groupFiles(all, unchanged), err
}

// findFilesWithoutDigest returns those that need one.
func (m merger) findFilesWithoutDigest(ctx context.Context, files []*partFile) (map[*partFile]bool, error) {
	to := m.publisher.options.To
	dir := destination.Join(to, digestFolder)
	entries, err := destination.List(ctx, dir)
	isStored := map[string]bool{}
	for _, e := range entries {
		isStored[destination.Join(dir, e.Name)] = e.Size > 0
	}
	without := map[*partFile]bool{}
	for _, f := range files {
		without[f] = needsDigest(f.size) && !isStored[digestPathOf(to, f)]
	}
	return without, err
}

// dropChangedFiles leaves out the files with a change that only their digest shows.
func (m merger) dropChangedFiles(ctx context.Context, files []*partFile, hasNoDigest map[*partFile]bool) (unchanged []*partFile, _ error) {
	var mu sync.Mutex
	err := inParallel(ctx, files, func(f *partFile) error {
		if needsDigest(f.size) && !hasNoDigest[f] {
			if isOwn, err := m.publisher.remover().mayDelete(ctx, f); !isOwn || err != nil {
				return ignoreMissing(err)
			}
		}
		mu.Lock()
		defer mu.Unlock()
		unchanged = append(unchanged, f)
		return nil
	})
	return unchanged, err
}

// mergeUnlessChanged gives up a merge if a user has changed or removed one of its files since the scan.
func (m merger) mergeUnlessChanged(ctx context.Context, merges []*merge) error {
	if err := inParallel(ctx, merges, func(step *merge) error {
		if err := m.stageMerge(ctx, step, nil); !isGoneOrChanged(err) {
			return err
		}
		return nil
	}); err != nil {
		return err
	}
	return m.replaceFiles(ctx, slices.DeleteFunc(merges, func(step *merge) bool { return step.staged == nil }))
}

// updateMergedFiles takes out of their merged files the parts that do not stay as they are, and gives the others the
// final schema, which may be nil. A part that keeps some rows is staged, so updateTable then sees only ordinary files.
func (m merger) updateMergedFiles(ctx context.Context, parts []*tablePart, final *parquetpart.Schema) error {
	var all []*partFile
	for _, t := range parts {
		all = append(all, t.files...)
	}
	for _, f := range listFilesOf(all) {
		if f.isPublished && f.members != nil {
			if err := m.updateMergedFile(ctx, f, final); err != nil {
				return err
			}
		}
	}
	return nil
}

func (m merger) updateMergedFile(ctx context.Context, f *partFile, final *parquetpart.Schema) error {
	step := &merge{old: []*partFile{f}}
	var leaving []*partFile
	for _, member := range f.members {
		if t := m.publisher.parts[member.id]; t.chosen == member && !t.hasExtraRows() {
			step.parts = append(step.parts, member)
		} else {
			leaving = append(leaving, member)
		}
	}
	if len(leaving) == 0 && !slices.ContainsFunc(step.parts, func(member *partFile) bool { return member.needsNewForm(final) }) {
		return nil
	}
	if err := m.copyMembersOut(ctx, f, leaving, final); err != nil {
		return err
	}
	if len(step.parts) > 0 {
		if err := m.stageMerge(ctx, step, final); err != nil {
			return fmt.Errorf("rewrite %s: %w", f.path, err)
		}
	}
	return m.replaceFiles(ctx, []*merge{step})
}

// copyMembersOut stages the rows of some members that the table needs from them, and sets the unwanted ones aside.
func (m merger) copyMembersOut(ctx context.Context, f *partFile, members []*partFile, final *parquetpart.Schema) error {
	p := m.publisher
	dropped := map[*partFile]*sharding.Set{}
	for _, member := range members {
		dropped[member] = p.findDroppedRows(member, &p.parts[member.id].wanted)
		p.alreadyAside.ofPart(member.id).Union(dropped[member]) // after a killed merge, another file has them too
	}
	if err := f.hold(ctx); err != nil {
		return err
	}
	defer f.release()
	return inParallel(ctx, members, func(member *partFile) error {
		if t := p.parts[member.id]; t.chosen == member {
			if err := p.rewritePart(ctx, t, final); err != nil {
				return err
			}
		}
		return p.copyAside(ctx, member, dropped[member])
	})
}

// stageMerge writes the new file, and checks its footer. schema is as for parquetpart.NewMerger.
func (m merger) stageMerge(ctx context.Context, step *merge, schema *parquetpart.Schema) error {
	t := &tablePart{id: firstMergedID + rand.Uint64N(math.MaxUint64-firstMergedID), firstRecord: step.parts[0].firstRecord}
	generation := uint64(0)
	for _, f := range step.old {
		generation = max(generation, f.generation+1)
	}
	if err := m.publisher.stageFile(ctx, t, readAccess(step.old[0].path), func(w io.Writer) error {
		return writeMergedFile(ctx, parquetpart.NewMerger(w, schema, generation), step)
	}); err != nil {
		return err
	}
	if !slices.EqualFunc(t.chosen.members, step.parts, func(a, b *partFile) bool { return a.id == b.id && a.rows.Equal(b.rows) }) {
		return errors.New("the new file has other rows")
	}
	step.staged = t
	return nil
}

func writeMergedFile(ctx context.Context, out *parquetpart.Merger, step *merge) error {
	defer func() {
		for _, f := range step.old {
			f.release()
		}
	}()
	for _, f := range step.old {
		if f.members == nil {
			continue
		}
		if err := f.hold(ctx); err != nil {
			return err
		}
	}
	for parts := range slices.Chunk(step.parts, filesAtOnce) {
		if err := addParts(ctx, out, parts); err != nil {
			return err
		}
	}
	return out.Close()
}

// addParts opens them all at once, since most are so small that opening reads them.
func addParts(ctx context.Context, out *parquetpart.Merger, parts []*partFile) error {
	var mu sync.Mutex
	opened := map[*partFile]*OpenPart{}
	defer func() {
		for part := range maps.Values(opened) {
			part.Close()
		}
	}()
	if err := inParallel(ctx, parts, func(f *partFile) error {
		part, err := f.openWithBlanks(ctx)
		if err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		opened[f] = part
		return nil
	}); err != nil {
		return err
	}
	for _, f := range parts {
		if err := out.Add(ctx, opened[f].Part, f.id, f.firstRecord); err != nil {
			return fmt.Errorf("copy the rows of %s: %w", f.path, err)
		}
		opened[f].Close()
		delete(opened, f)
	}
	return nil
}

// replaceFiles first lists all files in the manifest, so that each is known for what it is if a user changes it after a kill.
func (m merger) replaceFiles(ctx context.Context, merges []*merge) error {
	p := m.publisher
	manifest := p.listing.manifest
	for _, step := range merges {
		if t := step.staged; t != nil {
			manifest.enterFile(t.chosen.nameInTable(t.firstRecord), t.chosen)
		}
		for _, f := range step.old {
			manifest.enterFile(f.name(), f)
		}
	}
	if err := manifest.store(ctx, p.options.To, p.checkTurn); err != nil {
		return err
	}
	for _, step := range merges {
		if err := m.publishMergedFile(ctx, step.staged); err != nil {
			return err
		}
		for _, part := range listPartsOf(step.old) {
			p.parts[part.id].forgetFile(part.path)
		}
		if err := inParallel(ctx, step.old, func(f *partFile) error { return p.remover().discardPart(ctx, f) }); err != nil {
			return err
		}
	}
	return nil
}

// publishMergedFile makes the members of a staged file the chosen files of their parts. staged may be nil.
func (m merger) publishMergedFile(ctx context.Context, staged *tablePart) error {
	if staged == nil {
		return nil
	}
	if err := m.publisher.moveIntoTable(ctx, staged); err != nil {
		return err
	}
	staged.chosen.updateMembers()
	for _, member := range staged.chosen.members {
		t := m.publisher.parts[member.id]
		t.files = append(t.files, member)
		t.chosen = member
	}
	return m.publisher.syncTable()
}
