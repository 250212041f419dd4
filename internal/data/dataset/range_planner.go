// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/data/table"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// exactPlanFactor times as many objects as make a source large are listed before a job with earlier rows begins. That
// takes a fraction of a second, and gives sources of middle size their exact counts.
const exactPlanFactor = 5

// rangePlanner is the part of a unitPlanner for loose objects.
type rangePlanner struct {
	source unitSource
	store  *unitStore
	// example is the data set of the first objects.
	example *volleyv1.DataSet

	stream *objectStream
	// unfinished are the patterns whose ranges were not all taken.
	unfinished []*rangeSource
	// ranges are those that a plan has, and objects counts all that were cut.
	ranges  []*volleyv1.Unit
	objects uint64
	// exactObjects: see exactPlanFactor.
	exactObjects uint64
	// tablePieces is TableNotes.Pieces of the last plan.
	tablePieces map[string]bool
	// checksKinds says that the endings of the objects have decided the format.
	checksKinds bool
	firstKey    string
}

// newRangePlanner gives b its example.
func newRangePlanner(b *builder, store *unitStore) (*rangePlanner, error) {
	p := &rangePlanner{source: unitSource{m: proto.CloneOf(b.m), at: b.at}, store: store, example: b.data, stream: b.stream}
	p.source.m.Format = formatFiles
	p.unfinished = newRangeSources(b.stream, b.at.dir, uint64(limitOr(b.o.RangeObjects, rangeDivisor)))
	p.exactObjects = exactPlanFactor * uint64(limitOr(b.o.StreamObjects, minStreamedObjects))
	p.checksKinds = b.m.GetFormat() == formatAuto
	p.firstKey = b.found.at(0).name
	if comparesKept := b.o.Kept != nil && b.o.Kept.Names != nil; !comparesKept {
		b.found = b.found.first(1)
	}
	return p, b.build(table.Options{}, false)
}

// plan lists until the job may begin.
func (p *rangePlanner) plan(ctx context.Context, adds bool, o UnitOptions) (*unitPlan, error) {
	now := proto.CloneOf(p.source.m)
	now.Data = p.example
	start := chooseStart(newStartCase(now, adds, o))
	p.tablePieces = o.Table.Pieces
	if start == startAtOnce && len(p.ranges) == 0 {
		p.unfinished[0].cutter.cutFirstRange()
	}
	for len(p.unfinished) > 0 && !p.mayBegin(start) {
		if err := p.addRange(ctx); err != nil {
			return nil, err
		}
		o.OnProgress("listed %s objects", p.objects)
	}
	slices.SortFunc(p.ranges, func(a, b *volleyv1.Unit) int { return strings.Compare(a.GetName(), b.GetName()) })
	plan := &unitPlan{data: proto.CloneOf(p.example), list: proto.CloneOf(&volleyv1.UnitList{Units: p.ranges})}
	if len(p.unfinished) == 0 {
		plan.listed = p.ranges
	} else {
		plan.holdsBackRows = start == startSoon
	}
	return plan, nil
}

func (p *rangePlanner) mayBegin(start jobStart) bool {
	switch start {
	case startAtOnce: // with all that is at hand, which is more than enough for the first tasks
		return len(p.ranges) > 0 && !p.unfinished[0].hasRange()
	case startSoon:
		return p.objects >= p.exactObjects
	default:
		return false
	}
}

// addRange adds the next one to the plan, if there is any.
func (p *rangePlanner) addRange(ctx context.Context) error {
	u, err := p.nextRange(ctx)
	if errors.Is(err, io.EOF) {
		return nil
	}
	if err != nil {
		return err
	}
	p.ranges = append(p.ranges, u.Unit)
	return p.store.takeUnit(u)
}

// nextRange lists on until a range is complete. It returns io.EOF after the last.
func (p *rangePlanner) nextRange(ctx context.Context) (*BuiltUnit, error) {
	defer context.AfterFunc(ctx, p.stream.close)()
	for len(p.unfinished) > 0 {
		files, err := p.unfinished[0].nextRange(ctx)
		if errors.Is(err, io.EOF) {
			p.unfinished = p.unfinished[1:]
			continue
		}
		if err != nil {
			return nil, cmp.Or(context.Cause(ctx), overError(p.unfinished[0].stream.pattern, "%v", err))
		}
		if err := p.checkKinds(files); err != nil {
			return nil, err
		}
		p.objects += uint64(len(files))
		return p.source.buildRange(ctx, files)
	}
	return nil, io.EOF
}

// isInTable reports whether the table has all pieces of a range.
func (p *rangePlanner) isInTable(u *volleyv1.Unit) bool {
	isMissing := func(piece *volleyv1.IdentityPiece) bool { return !p.tablePieces[string(piece.GetDigest())] }
	return !slices.ContainsFunc(slices.Concat(u.GetIdentities(), u.GetKeys()), isMissing)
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
