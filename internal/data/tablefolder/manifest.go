// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/volley-batch/volley/internal/data/destination"
	"github.com/volley-batch/volley/internal/data/inventory"
)

const manifestFile = receiptFolder + "/manifest.json"

// manifest says which rows each file had when Volley last looked, since a file that a user has changed no longer tells.
// It may be missing or behind, after an older program or a kill. The receipts of the runs then stand in for it.
type manifest struct {
	// Parts are by their name in the table, also while they are set aside whole. Aside has the other files set aside.
	Parts map[string]manifestEntry `json:"parts"`
	Aside map[string]manifestEntry `json:"aside"`
	// WholeBefore has, by Drop.ID, the names of the whole files that the table had before that drop.
	WholeBefore map[int64][]string `json:"wholeBefore"`
	// FinishedRun is when the last run was submitted whose parts are all listed, in Unix milliseconds.
	FinishedRun int64 `json:"finishedRun"`
	// Absent are the rows of parts that a user has taken out of the folder, and may put back. Their runs are kept.
	Absent rowSets `json:"absent,omitempty"`
	// Outdated are the rows that a run would have dropped if they had not been absent.
	Outdated rowSets `json:"outdated,omitempty"`
	// Former are the merged files that have left the table, by name, since a user may put one back. Their names do not
	// tell their parts.
	Former map[string]formerFile `json:"former,omitempty"`
	// EncodedIndex is from encodeIndex.
	EncodedIndex []byte `json:"index,omitempty"`

	// stored is what the folder has, and index what it had at first.
	stored []byte
	index  *index
}

type manifestEntry struct {
	Checksum string `json:"checksum"`
	// Rows are those that the file has, or that a changed file stands for.
	Rows rowSets `json:"rows"`
	// Doubled are the rows of a changed file that another file has had at the same time, as after a killed merge.
	Doubled rowSets `json:"doubled,omitempty"`
	// IsForeign marks a user's own file, which only has the name of a part.
	IsForeign bool `json:"foreign,omitempty"`
}

// formerFile is kept for AsideDays, and while some of its rows are absent.
type formerFile struct {
	manifestEntry
	// LeftAt is in Unix milliseconds.
	LeftAt int64 `json:"leftAt"`
}

// readManifest takes a damaged file for a missing one.
func readManifest(ctx context.Context, to string) (*manifest, error) {
	content, err := readFile(ctx, destination.Join(to, manifestFile))
	if ignoreMissing(err) != nil {
		return nil, err
	}
	m := &manifest{stored: content}
	if json.Unmarshal(content, m) != nil {
		m = &manifest{}
	}
	m.index = decodeIndex(m.EncodedIndex)
	if m.WholeBefore == nil {
		m.WholeBefore = map[int64][]string{}
	}
	return m, nil
}

// store writes the manifest if it has changed.
func (m *manifest) store(ctx context.Context, to string, checkTurn func(context.Context) error) error {
	content, err := json.Marshal(m)
	if err != nil || bytes.Equal(content, m.stored) {
		return err
	}
	if err := checkTurn(ctx); err != nil {
		return err
	}
	m.stored = content
	return writeFile(ctx, destination.Join(to, manifestFile), content)
}

// markChangedAside finds the files that were changed after they were set aside. Their footers were read.
func (m *manifest) markChangedAside(files []*partFile) {
	for _, f := range files {
		if f.whole != nil {
			continue
		}
		entry, isListed := m.Aside[f.name()]
		hasOtherChecksum := isListed && entry.Checksum != f.checksum
		if hasOtherChecksum || f.rows == nil || f.rows.Len() != f.aside.rows {
			f.markChanged(changedPartName(f.id), f.countRows())
		}
	}
}

// keepAside makes markChangedAside find a file that only its digest has shown to be changed, so that it is read once.
func (m *manifest) keepAside(f *partFile) {
	m.Aside[f.name()] = manifestEntry{Rows: rowSets{f.aside.origin: f.rows}}
	m.markChangedAside([]*partFile{f})
}

// update lists the files of l, whose footers were read. It needs the runs only for parts that have changed since.
func (m *manifest) update(l *listing, runs []*run) {
	before := *m
	m.Parts = map[string]manifestEntry{}
	m.Aside = map[string]manifestEntry{}
	drops := map[int64]bool{}
	for _, f := range l.aside {
		drops[f.aside.drop] = true
		switch entry, isListed := before.Aside[f.name()]; {
		case f.whole == nil:
			m.Aside[f.name()] = manifestEntry{Checksum: f.checksum, Rows: rowSets{f.aside.origin: f.rows}}
		case isListed:
			m.Aside[f.name()] = entry
			m.Parts[f.whole.name] = entry
		default:
			m.Parts[f.whole.name] = before.Parts[f.whole.name]
		}
	}
	maps.DeleteFunc(m.WholeBefore, func(drop int64, _ []string) bool { return !drops[drop] })
	var changed []*partFile
	published := listFilesOf(l.listPublished())
	for _, f := range published {
		switch entry := before.Parts[f.name()]; {
		case f.whole == nil:
			m.enterFile(f.name(), f)
		case entry.Checksum == f.checksum:
			m.Parts[f.name()] = entry
		default:
			changed = append(changed, f)
		}
	}
	if len(changed) > 0 {
		m.enterChangedParts(m.enterReturnedFiles(changed, l, &before), &before, runs)
		m.enterMergedParts(changed, m.findVanishedRows(l, &before, runs), collectDoubledRows(before.Parts))
	}
	m.enterDoubledRows(l)
	m.Absent = m.findVanishedRows(l, &before, nil)
	m.Absent.union(before.Absent)
	m.Absent.subtract(collectListedRows(m.Parts))
	m.updateFormerFiles(&before, time.Now())
	m.EncodedIndex = encodeIndex(slices.Concat(published, l.aside))
}

func (m *manifest) updateFormerFiles(before *manifest, now time.Time) {
	m.Former = map[string]formerFile{}
	maps.Copy(m.Former, before.Former)
	for name, entry := range before.Parts {
		if parseIDInName(name) >= firstMergedID {
			m.Former[name] = formerFile{entry, now.UnixMilli()}
		}
	}
	maps.DeleteFunc(m.Former, func(name string, f formerFile) bool {
		_, isListed := m.Parts[name]
		isOld := now.After(time.UnixMilli(f.LeftAt).AddDate(0, 0, AsideDays))
		return isListed || (isOld && len(f.Rows.intersection(m.Absent))+len(f.Rows.intersection(m.Outdated)) == 0)
	})
}

// enterFile takes a file as Volley has made it, and its name in the table.
func (m *manifest) enterFile(name string, f *partFile) {
	m.Parts[name] = manifestEntry{Checksum: f.checksum, Rows: f.listRows()}
}

// outdateAbsentRows applies a finished job or restore to the absent rows, so that no record is doubled when they return.
func (m *manifest) outdateAbsentRows(ctx context.Context, o *Options, r replacement) error {
	missing := m.Absent.clone()
	missing.union(m.Outdated)
	if len(missing) == 0 {
		return nil
	}
	runs, err := readRuns(ctx, o)
	if err != nil {
		return err
	}
	var staying stayingRows
	if r.adds {
		staying, err = findStayingRows(ctx, runs, indexFiles(m.Absent.asFiles()), m.Outdated.clone(), r.keys...)
		if err != nil {
			return err
		}
	}
	missing.subtract(staying.all)
	missing.subtract(collectListedRows(m.Parts))
	m.Absent = staying.all
	m.Outdated = missing.intersection(collectNamedRows(runs)) // rows without a run never stay anyway
	return nil
}

// enterReturnedFiles takes the changed files that a user has put back after a merge or an absence, and returns the others.
// Such a file stands for the rows that it had. If some have been dropped or changed since, it stands for none, and so leaves.
func (m *manifest) enterReturnedFiles(changed []*partFile, l *listing, before *manifest) (others []*partFile) {
	merged := l.listMergedRows()
	free := collectRows(l.listPublished())
	free.union(before.Absent)
	free.union(before.Outdated)
	for _, f := range listWhole(l.files) {
		if f.hasMergedName() {
			merged.union(before.Parts[f.name()].Rows)
		}
		free.subtract(before.Parts[f.name()].Rows)
	}
	for _, f := range changed {
		_, isListed := before.Parts[f.name()]
		former, isFormer := before.Former[f.name()]
		entry := former.manifestEntry
		switch member := merged[f.id]; {
		case isListed, !isFormer && member == nil:
			others = append(others, f)
			continue
		case !isFormer && f.whole.rows <= member.Len(): // else the part may have lost rows since
			entry.Rows = rowSets{f.id: member}
		}
		if !free.covers(entry.Rows) {
			entry = manifestEntry{}
		}
		free.subtract(entry.Rows)
		entry.Checksum = f.checksum
		m.Parts[f.name()] = entry
	}
	return others
}

// enterChangedParts lets each file stand for the rows that its part had.
func (m *manifest) enterChangedParts(changed []*partFile, before *manifest, runs []*run) {
	named := collectNamedRows(runs)
	areAllPartsKnown := len(named) > 0 && !slices.ContainsFunc(runs, func(r *run) bool { return r.spec == nil })
	named.subtract(collectListedRows(m.Parts))
	dropped := collectListedRows(m.Aside)
	for _, f := range changed {
		entry, isListed := before.Parts[f.name()]
		if !isListed {
			entry.Rows = rowSets{f.id: named.ofPart(f.id)}
			entry.IsForeign = areAllPartsKnown && entry.Rows.countRows() == 0 && !f.hasMergedName()
		}
		left := entry.Rows.clone()
		left.subtract(dropped)
		if !isListed || left.countRows() >= f.whole.rows { // after a kill, a listed part still has the rows that were set aside
			entry.Rows = left
		}
		entry.Checksum = f.checksum
		m.Parts[f.name()] = entry
	}
}

func (m *manifest) enterDoubledRows(l *listing) {
	doubled := l.listDoubledInChanged()
	for _, f := range listWhole(l.files) {
		entry := m.Parts[f.whole.name]
		both := entry.Rows.intersection(doubled)
		both.union(entry.Doubled)
		entry.Doubled = both
		m.Parts[f.whole.name] = entry
	}
}

// findVanishedRows returns the rows of the parts that a user has removed since the last look.
func (m *manifest) findVanishedRows(l *listing, before *manifest, runs []*run) rowSets {
	vanished := collectNamedRows(slices.DeleteFunc(slices.Clone(runs), func(r *run) bool { return r.id.submittedAt <= before.FinishedRun }))
	vanished.union(collectListedRows(before.Parts))
	vanished.subtract(collectRows(l.listInTable()))
	vanished.subtract(collectListedRows(m.Parts))
	dropped := collectListedRows(m.Aside)
	dropped.subtract(collectDoubledRows(before.Parts)) // only their other copy was set aside
	vanished.subtract(dropped)
	return vanished
}

// enterMergedParts lets each file that has grown stand for the vanished rows too, since it may have them now.
func (m *manifest) enterMergedParts(changed []*partFile, vanished, doubled rowSets) {
	for _, f := range changed {
		if entry := m.Parts[f.name()]; len(vanished) > 0 && f.whole.rows > entry.Rows.countRows() {
			merged := entry.Rows.clone()
			merged.union(vanished)
			m.Parts[f.name()] = manifestEntry{Checksum: f.checksum, Rows: merged, Doubled: merged.intersection(doubled)}
		}
	}
}

// listOriginals returns, for indexFiles, the parts that the whole ones among some files stand for.
func (m *manifest) listOriginals(files []*partFile) (originals []*partFile) {
	for _, f := range listWhole(files) {
		originals = append(originals, m.Parts[f.whole.name].Rows.asFiles()...)
	}
	return originals
}

func collectListedRows(entries map[string]manifestEntry) rowSets {
	all := rowSets{}
	for _, entry := range entries {
		all.union(entry.Rows)
	}
	return all
}

func collectDoubledRows(entries map[string]manifestEntry) rowSets {
	all := rowSets{}
	for _, entry := range entries {
		all.union(entry.Doubled)
	}
	return all
}

// collectNamedRows returns the rows that have receipts, whether the folder still has them or not.
func collectNamedRows(runs []*run) rowSets {
	named := rowSets{}
	for _, r := range runs {
		r.eachGroup(func(group inventory.ReceiptGroup, _ bool) { named.add(group.Receipt) })
	}
	return named
}
