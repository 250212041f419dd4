// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/data/destination"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// decodeUnits returns the units in TableRun.units, up to a list that cannot be read.
func decodeUnits(lists [][]byte) (units []*volleyv1.Unit) {
	for _, encoded := range lists {
		list := new(volleyv1.UnitList)
		if proto.Unmarshal(encoded, list) != nil {
			break
		}
		units = append(units, list.GetUnits()...)
	}
	return units
}

// isUnrelated is dataset.AreUnrelated for a job and a run.
func isUnrelated(spec *volleyv1.JobSpec, r *run) bool {
	return dataset.AreUnrelated(spec.GetSpace().GetMap(), r.spec.GetSpace().GetMap(), spec.GetResults().GetAdds())
}

func holdsBackRows(spec *volleyv1.JobSpec) bool { return dataOf(spec).GetUnits().GetHoldsBackRows() }

func (r *run) holdsBackRows() bool { return r.message.GetFacts().GetHoldsBackRows() }

// heldBackParts has the ids of the parts that only runs with RunFacts.holds_back_rows name. The table may have other
// rows for their records, so they enter it only if a job reuses them.
type heldBackParts map[uint64]bool

func findHeldBackParts(runs []*run) heldBackParts {
	ids := heldBackParts{}
	others := slices.DeleteFunc(slices.Clone(runs), (*run).holdsBackRows)
	if len(others) == len(runs) {
		return ids
	}
	namedByOthers := collectNamedRows(others)
	for id := range collectNamedRows(runs) {
		ids[id] = namedByOthers[id] == nil
	}
	return ids
}

func (ids heldBackParts) has(f *partFile) bool { return ids[f.id] && !f.isPublished && f.aside == nil }

// hasIrregularRows is dataset.TableNotes.HasIrregularRows.
func hasIrregularRows(l *listing, runs []*run) bool {
	unknown := collectRows(l.listPublished())
	unknown.subtract(collectNamedRows(runs))
	return len(unknown)+len(listWhole(l.files))+len(l.writerParts) > 0 || l.listResurfaced().countRows() > 0
}

// planUnits gives Options.Spec its records, if the source is planned by unit.
func planUnits(ctx context.Context, o *Options, l *listing, runs []*run) (err error) {
	if o.PlanUnits == nil {
		return nil
	}
	notes := dataset.TableNotes{HasUnknownRows: len(runs) == 0 && len(l.files)+len(l.aside)+len(l.writerParts) > 0}
	notes.HasIrregularRows = func() bool { return hasIrregularRows(l, runs) }
	notes.ReadPiece = func(ctx context.Context, p *volleyv1.IdentityPiece) ([]byte, error) {
		return o.RunCache.read(ctx, pieceFile(o.To, p))
	}
	for _, r := range runs {
		if r.spec == nil {
			notes.HasUnknownRows = true
			continue
		}
		notes.Runs = append(notes.Runs, dataset.NotedRun{
			Map: r.spec.GetSpace().GetMap(), Units: decodeUnits(r.message.GetUnits()), Adds: r.spec.GetResults().GetAdds(), IsTrial: r.spec.GetResults().GetIsTrial(),
		})
	}
	if len(notes.Runs) > 0 {
		notes.Pieces, err = listStoredPieces(ctx, o.To, runs)
		if err != nil {
			return err
		}
	}
	o.Spec, err = o.PlanUnits(ctx, notes)
	return err
}

// listStoredPieces returns the digests of the pieces that the runs name and the folder has.
func listStoredPieces(ctx context.Context, to string, runs []*run) (map[string]bool, error) {
	entries, err := destination.List(ctx, destination.Join(to, identityFolder))
	sizes := make(map[string]int64, len(entries))
	for _, e := range entries {
		if digest, err := hex.DecodeString(strings.TrimSuffix(e.Name, ".ids")); err == nil {
			sizes[string(digest)] = e.Size
		}
	}
	stored := map[string]bool{}
	for _, r := range runs {
		for _, p := range slices.Concat(listPieces(dataOf(r.spec))...) {
			if sizes[string(p.GetDigest())] == dataset.PieceBytes(p) {
				stored[string(p.GetDigest())] = true
			}
		}
	}
	return stored, err
}

// storeGainedPieces copies the identities and keys of units that a job has just gained. It does not look whether the
// folder has them, since listing that in every round would cost more.
func storeGainedPieces(ctx context.Context, o *Options, units []*volleyv1.Unit) error {
	var pieces []*volleyv1.IdentityPiece
	for _, u := range units {
		if !u.GetIsInTable() {
			pieces = append(append(pieces, u.GetIdentities()...), u.GetKeys()...)
		}
	}
	return inParallel(ctx, pieces, func(p *volleyv1.IdentityPiece) error {
		content, err := fetchPiece(ctx, o, p)
		if err != nil {
			return fmt.Errorf("copy the identities of the records to %s: %w", o.To, err)
		}
		return writeFile(ctx, identityPath(o.To, p), content)
	})
}
