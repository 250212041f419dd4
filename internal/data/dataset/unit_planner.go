// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"

	"github.com/cespare/xxhash/v2"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/data/table"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

const (
	// Of a source that the table does not know, the submit reads one shard in shardsPerSample, and at most
	// maxSampledShards, to learn the columns.
	shardsPerSample  = 32
	maxSampledShards = 4
	// shardsPerSlot is how many unread shards each slot must get, since a task has a whole one. The submit reads fewer
	// itself, and their samples are then spread over all slots.
	shardsPerSlot = 2
)

// UnitOptions are what Built.PlanUnits needs beside the job.
type UnitOptions struct {
	Table TableNotes
	// Slots is about how many tasks of the job may run at once.
	Slots uint64
	// OnProgress is called often with what has been done so far, such as "listed 12 objects". Calls do not overlap.
	OnProgress func(format string, counts ...uint64)
}

// unitPlanner plans a large source by unit. It belongs to one goroutine at a time.
type unitPlanner struct {
	// m has the format, and no data.
	m     *volleyv1.Map
	o     BuildOptions
	at    location
	blobs *blobFile
	// example is the data set of the first record, and schema is what that has.
	example *volleyv1.DataSet
	schema  schema

	// For tar files: all of them as unread units, and what is known of those that this process has read.
	shards  []*volleyv1.Unit
	read    map[shardVersion]*volleyv1.Unit
	damaged map[shardVersion]*table.Error
	// mayLoseRows says that the table may have rows of a damaged shard, and no unit that says which.
	mayLoseRows bool

	// For loose objects. ranges are those that a plan has, and objects counts all that were cut.
	stream   *objectStream
	cutter   *rangeCutter
	ranges   []*volleyv1.Unit
	objects  uint64
	isListed bool
	// checksKinds says that the endings of the objects have decided the format.
	checksKinds bool
	firstKey    string

	warnings []*volleyv1.Finding
}

// fitsUnits reports whether a map's records can be identified unit by unit, each without the others.
func fitsUnits(m *volleyv1.Map, o BuildOptions) bool {
	isOfBatches := m.GetServe() && m.GetTyped() && o.Keys
	needsAllRecords := m.GetIndexColumn() != "" || len(m.GetFileColumns()) > 0 || m.GetShard() != nil
	isCut := o.FirstRecords > 0 || o.Temporary || m.GetGrow() != nil
	if o.MayPlanUnits == nil || needsAllRecords || isCut {
		return false
	}
	return isOfBatches && !o.Partitions
}

// buildOrPrepareUnits is builder.build, except that a large source gets only an example until Built.PlanUnits.
func buildOrPrepareUnits(b *builder, options table.Options, isTable bool) error {
	hasShards := isTable && options.Format == table.WebDataset && hasLargeShards(b)
	if b.stream == nil && !hasShards {
		return b.build(options, isTable)
	}
	p := &unitPlanner{m: proto.CloneOf(b.m), o: b.o, at: b.at, blobs: b.blobs, stream: b.stream, example: b.data, firstKey: b.found.at(0).name}
	b.planner = p
	p.checksKinds = b.m.GetFormat() == formatAuto
	var err error
	if hasShards {
		p.m.Format = formatSamples
		p.read = map[shardVersion]*volleyv1.Unit{}
		p.damaged = map[shardVersion]*table.Error{}
		for _, f := range b.found.eachFile {
			p.shards = append(p.shards, describeShard(b.at, f))
		}
		err = describeUnreadSamples(b)
	} else {
		p.m.Format = formatFiles
		p.cutter = newRangeCutter(uint64(limitOr(b.o.RangeObjects, rangeDivisor)))
		b.found = b.found.first(1)
		err = b.build(options, false)
	}
	p.schema = b.schema
	b.data.Identities = nil
	b.data.Keys = nil
	b.data.Units = new(volleyv1.UnitPlan) // without a list, no coordinator takes it
	return err
}

func hasLargeShards(b *builder) bool {
	if b.at.bucketURL == "" || b.bytes <= limitOr(b.o.CopyBytes, maxCopyBytes) || !fitsUnits(b.m, b.o) {
		return false
	}
	partitioned := &tableScanner{builder: b}
	err := partitioned.choosePartitions()
	return err == nil && len(b.index.partitions) == 0 && b.o.MayPlanUnits()
}

// describeUnreadSamples makes the example for tar files, without reading any.
func describeUnreadSamples(b *builder) (err error) {
	if err := checkKeyColumns(b.m, defaultSampleKey, "the name of a sample"); err != nil {
		return err
	}
	b.index = index{bucketURL: b.at.bucketURL, files: b.found.first(1), tables: []tableFile{{records: 1}}, dialects: []table.Dialect{{Format: table.WebDataset}}}
	b.schema = schema{Records: recordsAreSamples, RemoteFiles: b.found.n}
	b.data.Records = 1
	b.data.Tasks = 1
	b.data.Columns = []string{table.KeyColumn, table.URLColumn}
	b.data.Index, err = b.blobs.put(b.index.encode()...)
	return err
}

// plan is Built.PlanUnits.
func (p *unitPlanner) plan(ctx context.Context, spec *volleyv1.JobSpec, o UnitOptions) (*volleyv1.DataSet, []*volleyv1.Unit, error) {
	list := new(volleyv1.UnitList)
	data := proto.CloneOf(p.example)
	var err error
	if p.stream != nil {
		list.Units, err = p.listRanges(ctx, o)
		data.Units.IsOpen = !p.isListed
	} else if list, err = p.chooseShards(ctx, spec.GetResults().GetAdds(), o); err == nil {
		err = p.describeSamples(data, list.GetUnits())
	}
	if err != nil {
		return nil, nil, err
	}
	data.Records = 0
	for i, u := range list.GetUnits() {
		u = proto.CloneOf(u)
		u.FirstRecord = data.GetRecords()
		u.FirstTask = 0
		u.RecordsPerTask = 0
		list.Units[i] = u
		data.Records += u.GetRecords()
		isInTable := func(digest []byte) bool { return o.Table.Pieces[string(digest)] }
		data.Units.Blobs = append(data.Units.Blobs, slices.DeleteFunc(BlobsOfUnit(u), isInTable)...)
	}
	if data.GetRecords() > sharding.MaxRecordsInUnits {
		return nil, nil, overError(p.m.GetOver(), "more than %d records", uint64(sharding.MaxRecordsInUnits))
	}
	data.Units.Unread = uint64(len(list.GetUnread()))
	if !data.GetUnits().GetIsOpen() {
		data.Units.SourceVersion = hashVersions(slices.Concat(p.shards, p.ranges))
	}
	return data, list.GetUnits(), p.storeListAndLayout(data, list)
}

func hashVersions(units []*volleyv1.Unit) uint64 {
	sum := xxhash.New()
	for _, u := range units {
		_, _ = fmt.Fprintf(sum, "%q %q %d %x\n", u.GetName(), u.GetEtag(), u.GetSize(), u.GetIndexDigest()) // never fails
	}
	return sum.Sum64()
}

func (p *unitPlanner) storeListAndLayout(data *volleyv1.DataSet, list *volleyv1.UnitList) error {
	content, err := proto.MarshalOptions{Deterministic: true}.Marshal(list)
	if err != nil {
		return err
	}
	data.Units.List, err = p.blobs.put(content)
	if err != nil {
		return err
	}
	var tasks sharding.LayoutBuilder
	NewShardCutter(p.m, data.GetRecords(), &tasks).AddRun(sharding.Run{Count: data.GetRecords()})
	layout := tasks.Layout()
	data.Tasks = layout.Tasks()
	data.Layout, err = p.blobs.put(layout.Encode())
	return err
}

// keep stores the blobs of a unit that belongs to a plan.
func (p *unitPlanner) keep(u *BuiltUnit) error {
	for _, content := range u.Blobs {
		if _, err := p.blobs.put(content); err != nil {
			return err
		}
	}
	for _, w := range u.Warnings {
		if len(p.warnings) < maxWarnings && !slices.ContainsFunc(p.warnings, func(other *volleyv1.Finding) bool { return other.GetKind() == w.GetKind() }) {
			p.warnings = append(p.warnings, w)
		}
	}
	return nil
}

// listRanges returns the ranges with which a job begins. Rows may be dropped only after a complete listing, so for a
// table that has some these are all.
func (p *unitPlanner) listRanges(ctx context.Context, o UnitOptions) ([]*volleyv1.Unit, error) {
	for !p.isListed && (o.Table.HasRows || len(p.ranges) == 0) {
		u, err := p.nextRange(ctx)
		if errors.Is(err, io.EOF) {
			break
		}
		if err == nil {
			err = p.keep(u)
		}
		if err != nil {
			return nil, err
		}
		p.ranges = append(p.ranges, u.Unit)
		o.OnProgress("listed %s objects", p.objects)
	}
	slices.SortFunc(p.ranges, func(a, b *volleyv1.Unit) int { return strings.Compare(a.GetName(), b.GetName()) })
	return slices.Clone(p.ranges), nil
}

// nextRange lists on until a range is complete. It returns io.EOF after the last.
func (p *unitPlanner) nextRange(ctx context.Context) (*BuiltUnit, error) {
	defer context.AfterFunc(ctx, p.stream.close)()
	for len(p.cutter.complete) == 0 {
		span, err := p.stream.nextSpan(p.at.dir)
		if errors.Is(err, io.EOF) {
			p.isListed = true
			return nil, err
		}
		if err != nil {
			return nil, cmp.Or(context.Cause(ctx), overError(p.m.GetOver(), "%v", err))
		}
		p.cutter.addSpan(span)
	}
	files := p.cutter.complete[0]
	p.cutter.complete = slices.Delete(p.cutter.complete, 0, 1)
	if err := p.checkKinds(files); err != nil {
		return nil, err
	}
	p.objects += uint64(len(files))
	return buildUnit(ctx, p.m, p.at, "", files)
}

// checkKinds refuses Parquet or tar among loose objects, as an exact plan does.
func (p *unitPlanner) checkKinds(files []listedFile) error {
	if !p.checksKinds {
		return nil
	}
	isMarker := markerFilter(p.at.dir, p.m.GetOver())
	for _, f := range files {
		if format := formatOfEnding(f.name); (format == formatParquet || format == formatSamples) && !isMarker(f.name) {
			_, err := formatOfEndings(p.m.GetOver(), []listedFile{f, {name: p.firstKey}})
			return err
		}
	}
	return nil
}

// chooseShards reads the shards that the plan needs, and leaves the others unread.
func (p *unitPlanner) chooseShards(ctx context.Context, adds bool, o UnitOptions) (*volleyv1.UnitList, error) {
	choice := newShardChoice(p.m, adds, p.shards, o.Table)
	listAll := func() *volleyv1.UnitList {
		list := new(volleyv1.UnitList)
		for _, shard := range p.shards {
			u := cmp.Or(choice.known[versionOf(shard)], p.read[versionOf(shard)])
			isDamaged := p.damaged[versionOf(shard)] != nil
			if isDamaged { // so that it keeps its rows
				u = choice.lastReadable[shard.GetName()]
			}
			if u != nil {
				list.Units = append(list.Units, u)
			} else if !isDamaged {
				list.Unread = append(list.Unread, shard)
			}
		}
		return list
	}
	toRead := listAll().GetUnread()
	compared := slices.DeleteFunc(slices.Clone(toRead), func(u *volleyv1.Unit) bool { return !choice.mustCompare(u) })
	if uint64(len(toRead)-len(compared)) >= shardsPerSlot*o.Slots {
		toRead = compared
	}
	mayHaveRows := func(u *volleyv1.Unit) bool {
		return p.damaged[versionOf(u)] != nil && choice.mustCompare(u) && choice.lastReadable[u.GetName()] == nil
	}
	for count := min(max(len(p.shards)/shardsPerSample, 1), maxSampledShards); ; count *= 2 {
		if err := p.readShards(ctx, toRead, o); err != nil {
			return nil, err
		}
		list := listAll()
		if len(list.GetUnread()) > 0 && countLeadingRecords(list) < choice.triedRecords {
			toRead = list.GetUnread()[:min(count, len(list.GetUnread()))]
			continue
		}
		if len(list.GetUnread()) == 0 || p.hasNamedColumns(list.GetUnits()) {
			p.mayLoseRows = slices.ContainsFunc(p.shards, mayHaveRows)
			return list, p.checkDamage(list)
		}
		toRead = spreadOver(list.GetUnread(), count)
	}
}

// countLeadingRecords counts the records before the first unread shard.
func countLeadingRecords(list *volleyv1.UnitList) (records uint64) {
	for _, u := range list.GetUnits() {
		if u.GetName() < list.GetUnread()[0].GetName() {
			records += u.GetRecords()
		}
	}
	return records
}

// spreadOver returns up to so many shards at even distances, beginning with the first.
func spreadOver(shards []*volleyv1.Unit, count int) (some []*volleyv1.Unit) {
	count = min(count, len(shards))
	for i := range count {
		some = append(some, shards[i*(len(shards)-1)/max(count-1, 1)])
	}
	return some
}

func columnsOf(units []*volleyv1.Unit) (columns []string) {
	for _, u := range units {
		columns = uniteColumns(columns, u.GetColumns())
	}
	return columns
}

// hasNamedColumns reports whether some shards have samples, and all the columns that the job names.
func (p *unitPlanner) hasNamedColumns(units []*volleyv1.Unit) bool {
	named := p.m.GetColumns()
	if p.o.Kept != nil {
		named = slices.Concat(named, p.o.Kept.Names)
	}
	columns := columnsOf(units)
	return len(columns) > 0 && checkSelected(named, columns) == nil
}

func (p *unitPlanner) readShards(ctx context.Context, shards []*volleyv1.Unit, o UnitOptions) error {
	var mu sync.Mutex // guards p, done and o.OnProgress
	done := uint64(0)
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxParallelScans)
	for _, shard := range shards {
		group.Go(func() error {
			u, err := buildUnit(ctx, p.m, p.at, p.o.CacheDir, []listedFile{fileOfShard(p.at, shard)})
			mu.Lock()
			defer mu.Unlock()
			done++
			o.OnProgress("read %s of %s shards", done, uint64(len(shards)))
			if damage, ok := errors.AsType[*DamageError](err); ok {
				p.damaged[versionOf(shard)] = damage.Files[0]
				return nil
			}
			if err != nil {
				return err
			}
			p.read[versionOf(shard)] = u.Unit
			return p.keep(u)
		})
	}
	defer scanCache(p.o.CacheDir).trim(maxScanCacheBytes)
	return group.Wait()
}

// listDamage returns the shards that this process could not read.
func (p *unitPlanner) listDamage() *DamageError {
	damage := new(DamageError)
	for _, shard := range p.shards {
		if e := p.damaged[versionOf(shard)]; e != nil {
			damage.Files = append(damage.Files, e)
		}
	}
	return damage
}

func (p *unitPlanner) checkDamage(list *volleyv1.UnitList) error {
	hasSamples := len(columnsOf(list.GetUnits())) > 0
	switch {
	case len(p.damaged) > 0 && (!p.o.SkipsDamaged || !hasSamples):
		return fmt.Errorf("map.over: %w", p.listDamage())
	case !hasSamples:
		return noRecordsError(p.m.GetOver(), "no records: no member is a file with a name such as 0001.jpg")
	}
	return nil
}

// describeSamples sets the columns and the schema, as selectColumns does for an exact plan.
func (p *unitPlanner) describeSamples(data *volleyv1.DataSet, units []*volleyv1.Unit) (err error) {
	data.Columns = columnsOf(units)
	if names := p.m.GetColumns(); len(names) > 0 {
		if err := checkSelected(names, data.GetColumns()); err != nil {
			return err
		}
		data.Columns = slices.Clone(names)
		if !slices.Contains(names, table.KeyColumn) {
			data.Columns = slices.Insert(data.Columns, 0, table.KeyColumn)
		}
	}
	p.schema.Columns = data.GetColumns()
	data.Schema, err = p.schema.encode(p.m.GetOver())
	return err
}

// takeWarnings returns those about the units that were read since the last call, and about all damaged shards.
func (p *unitPlanner) takeWarnings() []*volleyv1.Finding {
	warnings := finding.Append(p.warnings, p.listDamage().toWarning())
	p.warnings = nil
	return warnings
}
