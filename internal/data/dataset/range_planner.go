// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/data/dataset/remote"
	"github.com/volley-batch/volley/internal/data/table"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxAwaitedPieces bounds the keys of a table that a listing looks for: those of some trials, or of a small folder.
// To find more, it would hardly be shorter than a complete one.
const maxAwaitedPieces = 4

// maxRelistedObjects is about as many as an exact plan can have.
const maxRelistedObjects = 1 << 23

// rangePlanner is the part of a unitPlanner for loose objects.
type rangePlanner struct {
	source unitSource
	store  *unitStore
	// example is the data set of the first objects.
	example *volleyv1.DataSet

	stream *objectStream
	cutter *rangeCutter
	// ranges are those that a plan has, and objects counts all that were cut.
	ranges   []*volleyv1.Unit
	objects  uint64
	isListed bool
	// cutKeys are hashes of the keys of the first maxRelistedObjects that were cut: see listAgain.
	cutKeys     []uint64
	hasRelisted bool
	// checksKinds says that the endings of the objects have decided the format.
	checksKinds bool
	firstKey    string
}

// newRangePlanner gives b its example.
func newRangePlanner(b *builder, store *unitStore) (*rangePlanner, error) {
	p := &rangePlanner{source: unitSource{m: proto.CloneOf(b.m), at: b.at}, store: store, example: b.data, stream: b.stream}
	p.source.m.Format = formatFiles
	p.cutter = newRangeCutter(uint64(limitOr(b.o.RangeObjects, rangeDivisor)))
	p.checksKinds = b.m.GetFormat() == formatAuto
	p.firstKey = b.found.at(0).name
	if comparesKept := b.o.Kept != nil && b.o.Kept.Names != nil; !comparesKept {
		b.found = b.found.first(1)
	}
	return p, b.build(table.Options{}, false)
}

// plan lists until no further object can have a row in the table. So a job knows all rows that it keeps, replaces and
// drops before it starts, and it drops those of objects that are gone only after a complete listing.
func (p *rangePlanner) plan(ctx context.Context, adds bool, o UnitOptions) (*unitPlan, error) {
	awaited, isKnown := p.readKeysOfTable(ctx, adds, o.Table)
	for _, span := range p.stream.takeListedSpans(p.source.at.dir) { // more than enough for the first tasks
		p.cutter.addSpan(span)
	}
	if isKnown && len(p.ranges) == 0 {
		p.cutter.cutFirstRange()
	}
	for checked := 0; !p.isListed; {
		for ; checked < len(p.ranges) && len(awaited) > 0; checked++ {
			if err := p.visitKeys(ctx, p.ranges[checked].GetKeys(), o.Table, func(key uint64) { delete(awaited, key) }); err != nil {
				return nil, err
			}
		}
		hasAllRows := isKnown && len(awaited) == 0
		if hasAllRows && len(p.ranges) > 0 && len(p.cutter.complete) == 0 {
			break
		}
		if err := p.addRange(ctx); err != nil {
			return nil, err
		}
		o.OnProgress("listed %s objects", p.objects)
	}
	slices.SortFunc(p.ranges, func(a, b *volleyv1.Unit) int { return strings.Compare(a.GetName(), b.GetName()) })
	plan := &unitPlan{data: proto.CloneOf(p.example), list: proto.CloneOf(&volleyv1.UnitList{Units: p.ranges})}
	if p.isListed {
		plan.listed = p.ranges
	}
	return plan, nil
}

// readKeysOfTable returns those of the records for which the table may have rows that concern the job. isKnown is false
// if it cannot tell, or if they are too many.
func (p *rangePlanner) readKeysOfTable(ctx context.Context, adds bool, notes TableNotes) (keys map[uint64]bool, isKnown bool) {
	now := proto.CloneOf(p.source.m)
	now.Data = p.example
	var pieces []*volleyv1.IdentityPiece
	isTaken := map[string]bool{}
	for _, run := range notes.Runs {
		if adds && AreUnrelated(now, run.Map, adds) {
			continue
		}
		for _, piece := range KeysOf(run.Map.GetData()) {
			if !isTaken[string(piece.GetDigest())] {
				isTaken[string(piece.GetDigest())] = true
				pieces = append(pieces, piece)
			}
		}
	}
	if notes.HasUnknownRows || len(pieces) > maxAwaitedPieces {
		return nil, false
	}
	keys = map[uint64]bool{}
	if err := p.visitKeys(ctx, pieces, notes, func(key uint64) { keys[key] = true }); err != nil {
		return nil, false
	}
	return keys, true
}

func (p *rangePlanner) visitKeys(ctx context.Context, pieces []*volleyv1.IdentityPiece, notes TableNotes, visit func(key uint64)) error {
	for _, piece := range pieces {
		content, err := p.store.readPiece(ctx, piece, notes)
		if err != nil {
			return err
		}
		keys, _ := IdentitiesInPiece(piece, content) // its digest was right
		for _, key := range keys {
			visit(key)
		}
	}
	return nil
}

// addRange adds the next one to the plan, or sets isListed.
func (p *rangePlanner) addRange(ctx context.Context) error {
	u, err := p.nextRange(ctx)
	if errors.Is(err, io.EOF) {
		return nil
	}
	if err != nil {
		return err
	}
	p.ranges = append(p.ranges, u.Unit)
	return p.store.keep(u)
}

// nextRange lists on until a range is complete. It returns io.EOF after the last.
func (p *rangePlanner) nextRange(ctx context.Context) (*BuiltUnit, error) {
	defer context.AfterFunc(ctx, p.stream.close)()
	for len(p.cutter.complete) == 0 {
		span, err := p.stream.nextSpan(p.source.at.dir)
		if errors.Is(err, io.EOF) || p.hasRelisted {
			p.isListed = true
			return nil, io.EOF
		}
		if errors.Is(err, remote.ErrNoRanges) && p.objects <= maxRelistedObjects {
			span, err = p.listAgain(ctx)
		}
		if err != nil {
			return nil, cmp.Or(context.Cause(ctx), overError(p.source.m.GetOver(), "%v", err))
		}
		p.cutter.addSpan(span)
	}
	files := p.cutter.complete[0]
	p.cutter.complete = slices.Delete(p.cutter.complete, 0, 1)
	if err := p.checkKinds(files); err != nil {
		return nil, err
	}
	p.objects += uint64(len(files))
	if p.objects <= maxRelistedObjects {
		for _, f := range files {
			p.cutKeys = append(p.cutKeys, xxhash.Sum64String(f.name))
		}
	}
	return p.source.buildRange(ctx, files)
}

// listAgain is for a server that turns out to list in an order of its own, as gateways to file systems do. It starts a
// new cutter, and returns all objects that no range has yet.
func (p *rangePlanner) listAgain(ctx context.Context) (remote.Span, error) {
	objects, err := remote.List(ctx, p.stream.pattern)
	slices.Sort(p.cutKeys)
	objects = slices.DeleteFunc(objects, func(o remote.Object) bool {
		_, isCut := slices.BinarySearch(p.cutKeys, xxhash.Sum64String(o.Key))
		return isCut
	})
	p.cutter = newRangeCutter(p.cutter.divisor)
	p.hasRelisted = err == nil
	return p.stream.dropLitter(remote.Span{Objects: objects}, p.source.at.dir), err
}

// checkKinds refuses Parquet or tar among loose objects, as an exact plan does.
func (p *rangePlanner) checkKinds(files []listedFile) error {
	if !p.checksKinds {
		return nil
	}
	over := p.source.m.GetOver()
	isMarker := markerFilter(p.source.at.dir, over)
	for _, f := range files {
		if format := formatOfEnding(f.name); (format == formatParquet || format == formatSamples) && !isMarker(f.name) {
			_, err := formatOfEndings(over, []listedFile{f, {name: p.firstKey}})
			return err
		}
	}
	return nil
}
