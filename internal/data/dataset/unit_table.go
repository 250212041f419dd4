// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sort"
	"sync"

	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// unitTable has the units of a Set. Each is opened as a Set of its own, with the record numbers of the whole. It is
// safe for concurrent use.
type unitTable struct {
	list *volleyv1.UnitList
	// layout is that of the submit.
	layout *sharding.Layout

	mu sync.Mutex
	// held are the units that tasks work on, by their first record.
	held []*heldUnit
}

type heldUnit struct {
	set     *Set
	holders int
	// shard is nil unless the task has identified the records itself.
	shard *TaskShard
}

// readUnitTable returns nil for a data set without a list of units.
func readUnitTable(ctx context.Context, data *volleyv1.DataSet, blobs Blobs, layout *sharding.Layout) (*unitTable, error) {
	if len(data.GetUnits().GetList()) == 0 {
		return nil, nil //nolint:nilnil // see above
	}
	content, err := readBlob(ctx, blobs, data.GetUnits().GetList(), "units")
	if err != nil {
		return nil, err
	}
	t := &unitTable{list: new(volleyv1.UnitList), layout: layout}
	if err := proto.Unmarshal(content, t.list); err != nil {
		return nil, fmt.Errorf("read the units of the data set: %w", err)
	}
	records := uint64(0)
	for _, u := range t.list.GetUnits() {
		if u.GetFirstRecord() != records || u.GetRecords() > sharding.MaxRecords {
			return nil, fmt.Errorf("unit %s begins with record %d, after %d records", u.GetName(), u.GetFirstRecord(), records)
		}
		records += u.GetRecords()
	}
	if records != data.GetRecords() || uint64(len(t.list.GetUnread())) != data.GetUnits().GetUnread() {
		return nil, errors.New("the units of the data set do not have its records")
	}
	return t, nil
}

// searchUnits returns the position of the first of some successive units that ends after a record.
func searchUnits(units []*volleyv1.Unit, record uint64) int {
	return sort.Search(len(units), func(i int) bool { return units[i].GetFirstRecord()+units[i].GetRecords() > record })
}

// findUnit returns the one of some successive units that has a record, or nil.
func findUnit(units []*volleyv1.Unit, record uint64) *volleyv1.Unit {
	i := searchUnits(units, record)
	if i == len(units) || units[i].GetFirstRecord() > record {
		return nil
	}
	return units[i]
}

// numberFile returns the number by which programs read the shard of a unit with records. The files of DataSet.index
// come first, and then the planned units, so that a program can read ahead. A gained unit goes by its first record.
func (t *unitTable) numberFile(whole *Set, u *volleyv1.Unit) int {
	planned := t.list.GetUnits()
	if u.GetFirstRecord() >= whole.data.GetRecords() {
		return len(whole.index.tables) + len(planned) + int(u.GetFirstRecord())
	}
	return len(whole.index.tables) + searchUnits(planned, u.GetFirstRecord())
}

// findFirstRecord is the inverse of numberFile.
func (t *unitTable) findFirstRecord(whole *Set, file int) uint64 {
	planned := t.list.GetUnits()
	position := file - len(whole.index.tables)
	if position >= len(planned) {
		return uint64(position - len(planned))
	}
	return planned[position].GetFirstRecord()
}

func hasRecord(unit *Set, record uint64) bool {
	return unit.firstRecord <= record && record < unit.data.GetRecords()
}

// searchHeld returns the position in held for a record, and whether the unit there has it. The caller holds mu.
func (t *unitTable) searchHeld(record uint64) (int, bool) {
	i := sort.Search(len(t.held), func(i int) bool { return t.held[i].set.data.GetRecords() > record })
	return i, i < len(t.held) && hasRecord(t.held[i].set, record)
}

// findHeld returns the Set of a record's unit; nil unless that is held.
func (t *unitTable) findHeld(record uint64) *Set {
	t.mu.Lock()
	defer t.mu.Unlock()
	if i, isHeld := t.searchHeld(record); isHeld {
		return t.held[i].set
	}
	return nil
}

// openUnitOf returns the Set of a record's unit. last is the previous result, or whole.
func (t *unitTable) openUnitOf(ctx context.Context, whole *Set, record uint64, last *Set) (*Set, error) {
	if held := t.findHeld(record); held != nil {
		return held, nil
	}
	if last.units == nil && last.at.download == nil && hasRecord(last, record) {
		return last, nil
	}
	u := findUnit(t.list.GetUnits(), record)
	if u == nil {
		u = findUnit(whole.gained, record)
	}
	if u == nil {
		return nil, fmt.Errorf("record %d: the data set has %d", record, whole.Records())
	}
	return openUnit(ctx, whole, u, nil)
}

// openUnit reads the index of a unit. shard may be nil.
func openUnit(ctx context.Context, whole *Set, u *volleyv1.Unit, shard *TaskShard) (_ *Set, err error) {
	s := *whole
	s.units = nil
	s.gained = nil
	s.firstRecord = u.GetFirstRecord()
	s.firstFile = whole.units.numberFile(whole, u)
	encoded := u.GetIndex()
	if shard != nil {
		s.at.download = shard.content
		encoded = slices.Concat(shard.index.encode()...)
	} else if len(u.GetIndexDigest()) > 0 {
		if encoded, err = readBlob(ctx, whole.blobs, u.GetIndexDigest(), "index"); err != nil {
			return nil, err
		}
	}
	s.index, err = parseIndex(encoded, 0)
	if err != nil {
		return nil, err
	}
	if s.index.records() != u.GetRecords() || s.isFiles() != whole.isFiles() {
		return nil, errIndex
	}
	for i := range s.index.tables {
		s.index.tables[i].first += s.firstRecord
	}
	for i := range s.index.marks {
		s.index.marks[i].record += s.firstRecord
	}
	s.data = &volleyv1.DataSet{Records: s.firstRecord + u.GetRecords(), Columns: whole.data.GetColumns(), Schema: whole.data.GetSchema()}
	if s.selected != nil {
		return &s, nil
	}
	s.data.Columns = uniteColumns(s.data.GetColumns(), u.GetColumns())
	if len(s.data.GetColumns()) > len(whole.data.GetColumns()) {
		s.names = nil // each record has names of its own then
		s.widerColumns, err = json.Marshal(s.data.GetColumns())
	}
	return &s, err
}

// uniteColumns does not change the elements of known.
func uniteColumns(known, more []string) []string {
	known = slices.Clip(known)
	for _, name := range more {
		if !slices.Contains(known, name) {
			known = append(known, name)
		}
	}
	return known
}

// hold is Set.HoldGainedUnit.
func (t *unitTable) hold(ctx context.Context, whole *Set, u *volleyv1.Unit, shard *TaskShard) (release func(), _ error) {
	if u.GetRecords() == 0 {
		return shard.Close, nil
	}
	var err error
	set := t.findHeld(u.GetFirstRecord())
	if set == nil || set.at.download != nil { // another task's download may be closed at any time
		if set, err = openUnit(ctx, whole, u, shard); err != nil {
			shard.Close()
			return nil, err
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	i, isHeld := t.searchHeld(u.GetFirstRecord())
	if isHeld {
		shard.Close()
	} else {
		t.held = slices.Insert(t.held, i, &heldUnit{set: set, shard: shard})
	}
	held := t.held[i]
	held.holders++
	return func() { t.release(held) }, nil
}

func (t *unitTable) release(held *heldUnit) {
	t.mu.Lock()
	defer t.mu.Unlock()
	held.holders--
	if held.holders == 0 {
		t.held = slices.DeleteFunc(t.held, func(other *heldUnit) bool { return other == held })
		held.shard.Close()
	}
}

// holdPlanned is Set.HoldUnits.
func (t *unitTable) holdPlanned(ctx context.Context, whole *Set, records []sharding.Run) (func(), error) {
	var releases []func()
	releaseAll := func() {
		for _, release := range releases {
			release()
		}
	}
	var last *volleyv1.Unit
	for _, run := range records {
		for record := run.First; record < run.End(); record = last.GetFirstRecord() + last.GetRecords() {
			u := findUnit(t.list.GetUnits(), record)
			if u == nil {
				releaseAll()
				return nil, fmt.Errorf("record %d is in no unit of the data set", record)
			}
			if u == last {
				continue
			}
			release, err := t.hold(ctx, whole, u, nil)
			if err != nil {
				releaseAll()
				return nil, err
			}
			releases = append(releases, release)
			last = u
		}
	}
	return releaseAll, nil
}
