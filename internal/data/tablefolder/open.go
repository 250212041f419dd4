// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/volley-batch/volley/internal/data/destination"
	"github.com/volley-batch/volley/internal/data/inventory"
)

// keptMarkers is for how many submits a folder has markers. The nodes of an older job send their parts by digest.
const keptMarkers = 32

// Opened is what a submit finds in the folder of a table whose parts the tasks write.
type Opened struct {
	// FolderID is for HasMarker. Each submit has its own, so that an earlier copy of the folder does not pass for it.
	FolderID  string
	Inventory *inventory.Inventory
	// FileFolderInodes is for ResultTable.
	FileFolderInodes []uint64
	// History is nil unless Options.Spec has records.
	History *History
	// Foreign are the names of Parquet files that are no parts. They are never deleted.
	Foreign []string
	// These name the parts that a user has changed: those that stay in the table, and those that the job will set aside.
	ChangedStaying, ChangedLeaving []string
	// WholeRows counts the rows that will be set aside with their files, whatever their records are.
	WholeRows uint64
	// KeptRows counts those of them that no run will delete.
	KeptRows uint64
	// AdoptedFrom names for users the job of another project or login whose table this one takes over; empty: none.
	AdoptedFrom string
	// Ranges is nil unless the job has UnitPlan.holds_back_rows. What this says about the rows that stay or leave is
	// then provisional.
	Ranges *RangeMatcher

	// lastWriter is a run that only the coordinator has, or nil.
	lastWriter *run
}

// enterWholeFiles adds what the job's publisher will do with the whole files.
func (opened *Opened) enterWholeFiles(ctx context.Context, o *Options, l *listing, runs []*run) error {
	replaced := replacement{adds: o.Spec.GetResults().GetAdds(), keys: []*keySet{{options: o, spec: o.Spec}}}
	plan, err := replaced.planWholeFiles(ctx, l, runs)
	if err != nil {
		return err
	}
	out := remover{options: o}
	if err := out.markKeptFiles(ctx, plan.leaving); err != nil {
		return err
	}
	for _, f := range plan.leaving {
		if f.isKept() {
			opened.KeptRows += f.countRows()
		}
	}
	opened.Foreign = append(opened.Foreign, listNames(plan.foreign)...)
	opened.WholeRows = countRowsOf(plan.leaving)
	opened.Inventory.OtherRows = opened.WholeRows
	opened.ChangedLeaving = listNames(slices.DeleteFunc(plan.leaving, (*partFile).isWriterPart))
	if opened.History != nil { // else the job's records are not known yet
		opened.ChangedStaying = listNames(plan.staying)
		opened.History.StayingRows += countRowsOf(plan.staying)
		opened.Inventory.OtherRows += countRowsOf(plan.staying)
	}
	return nil
}

// Inspect is Open without writing anything, and so without a FolderID.
func Inspect(ctx context.Context, o Options) (*Opened, error) { return readTableState(ctx, &o) }

func readTableState(ctx context.Context, o *Options) (*Opened, error) {
	o.RunCache = cmp.Or(o.RunCache, new(RunCache))
	var schemas schemaSet
	l, err := scanTable(ctx, o.To, nil, &schemas)
	if err != nil {
		return nil, err
	}
	if err := l.readAsideFooters(ctx, nil, &schemas); err != nil {
		return nil, err
	}
	runs, err := readRuns(ctx, o)
	if err != nil {
		return nil, err
	}
	lastWriter, err := describeLastWriter(ctx, o, l, runs)
	if err != nil {
		return nil, err
	}
	if lastWriter != nil {
		runs = append(runs, lastWriter)
		sortNewestFirst(runs)
	}
	l.manifest.update(l, runs)
	if err := planUnits(ctx, o, l, runs); err != nil {
		return nil, err
	}
	table := tableState{listing: l, runs: runs}
	table.reusable, table.rowsWithoutFiles, err = l.listReusable(ctx, o)
	if err != nil {
		return nil, err
	}
	opened, err := table.compareWithJob(ctx, o)
	if err != nil {
		return nil, err
	}
	opened.lastWriter = lastWriter
	if holdsBackRows(o.Spec) {
		opened.Ranges = &RangeMatcher{options: o, table: table, inventory: opened.Inventory}
	}
	var note ownerNote
	if len(l.files) > 0 {
		_ = readNote(ctx, o.To, ownerFile, &note) // checkOwner has read it if it matters
	}
	if note.Owner != nil && !note.isOwnedBy(o) {
		opened.AdoptedFrom = note.Owner.describeJob(note.JobName)
	}
	return opened, nil
}

// tableState is what a submit has read of a folder.
type tableState struct {
	listing *listing
	runs    []*run
	// These are the results of listReusable.
	reusable         []*partFile
	rowsWithoutFiles uint64
}

// compareWithJob finds what Options.Spec can reuse, and what becomes of the other rows.
func (t tableState) compareWithJob(ctx context.Context, o *Options) (_ *Opened, err error) {
	opened := &Opened{Inventory: &inventory.Inventory{Parts: map[uint64]inventory.Part{}}, Foreign: t.listing.foreign}
	if dataOf(o.Spec) != nil {
		opened.History, err = readHistory(ctx, o, t.listing, t.runs, t.reusable)
		if err != nil {
			return nil, err
		}
		o.evidence = evidence{
			hasSameProgram: opened.History.hasSameProgram, isAccepted: o.Spec.GetProvenance().GetAccept(),
			continuesRecords: len(opened.History.Runs) > 0 || o.Spec.GetResults().GetAdds(),
		}
	}
	if err := t.listing.checkOwner(ctx, o); err != nil {
		return nil, err
	}
	if err := opened.enterWholeFiles(ctx, o, t.listing, t.runs); err != nil {
		return nil, err
	}
	opened.Inventory.OtherRows += t.rowsWithoutFiles
	parts := opened.Inventory.Parts
	for _, f := range t.reusable {
		if before, ok := parts[f.id]; f.rows != nil && (!ok || f.rows.Len() > before.Rows.Len()) {
			parts[f.id] = inventory.Part{Rows: f.rows, IsPublished: f.isPublished}
		}
	}
	return opened, nil
}

// Open prepares a folder for the tasks of a new job, unless it has another job's table. It changes no part.
func Open(ctx context.Context, o Options) (*Opened, error) {
	opened, err := readTableState(ctx, &o)
	if err != nil {
		return nil, err
	}
	if err := takeOwnership(ctx, &o); err != nil {
		return nil, err
	}
	if r := opened.lastWriter; r != nil {
		if err := storeRun(ctx, &o, r, r.message); err != nil {
			return nil, err
		}
	}
	opened.FileFolderInodes, err = o.FileFolders.Make(o.IsSlotUser)
	if err != nil {
		return nil, err
	}
	opened.FolderID = fmt.Sprintf("%d-%.16s", time.Now().UnixMilli(), rand.Text())
	var removal sync.WaitGroup
	defer removal.Wait()
	removal.Go(func() { removeOldMarkers(ctx, o.To, opened.FolderID) })
	return opened, destination.Write(ctx, markerPath(o.To, opened.FolderID), destination.Options{}, func(io.Writer) error { return nil })
}

// removeOldMarkers ignores errors: markers are empty, and the next submit tries again.
func removeOldMarkers(ctx context.Context, to, newID string) {
	dir := destination.Join(to, receiptFolder)
	entries, _ := destination.List(ctx, dir)
	markers := slices.DeleteFunc(entries, func(e destination.Entry) bool {
		id, isMarker := strings.CutSuffix(e.Name, markerSuffix)
		isOurs := isMarker && folderIDPattern.MatchString(id) && e.Size == 0
		return !isOurs || id == newID
	})
	for _, e := range markers[:max(len(markers)+1-keptMarkers, 0)] {
		_ = destination.Remove(ctx, destination.Join(dir, e.Name))
	}
}
