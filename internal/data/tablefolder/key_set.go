// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"context"
	"slices"

	"github.com/volley-batch/volley/internal/data/inventory"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// keySet finds the records of other runs that some records replace. It reads their keys when it needs them, and then
// holds 8 bytes for each.
type keySet struct {
	options *Options
	spec    *volleyv1.JobSpec
	// only are the records that count; nil: all.
	only *sharding.Bitmap
	// keys are sorted, and so are names, which has the identities too.
	keys, names []uint64
}

// sharesKeysWith reports whether a key means the same in a run. If not, only an unchanged record is recognised.
func (s *keySet) sharesKeysWith(r *run) bool {
	return slices.Equal(s.spec.GetSpace().GetMap().GetKeyColumns(), r.spec.GetSpace().GetMap().GetKeyColumns())
}

// findRecords returns the records of a run that have the key of one of the set's.
func (s *keySet) findRecords(ctx context.Context, r *run) (*sharding.Bitmap, error) {
	if isUnrelated(s.spec, r) {
		return sharding.NewBitmap(dataOf(r.spec).GetRecords()), nil
	}
	ours := listPieces(dataOf(s.spec))
	theirs := listPieces(dataOf(r.spec))
	sorted := &s.names
	if s.sharesKeysWith(r) && len(dataOf(s.spec).GetKeys()) > 0 && len(dataOf(r.spec).GetKeys()) > 0 {
		ours = ours[:1]
		theirs = theirs[:1]
		sorted = &s.keys
	}
	isTrial := s.spec.GetResults().GetIsTrial()
	isOurs := map[string]bool{} // by digest: the pieces whose records all count
	for _, p := range slices.Concat(ours...) {
		isOurs[string(p.GetDigest())] = s.only == nil && !isTrial
	}
	replaced := map[uint64]int{} // by key, for a trial
	found := sharding.NewBitmap(dataOf(r.spec).GetRecords())
	reader := pieceReader{options: s.options, pieces: slices.Concat(theirs...), isStored: true}
	reader.mayBeNeeded = func(n int) bool { return !isOurs[string(reader.pieces[n].GetDigest())] }
	for piece, span := range listSpans(theirs...) {
		if !reader.mayBeNeeded(piece) { // after a few edits, most are ours
			found.Add(span)
			continue
		}
		ids, err := reader.read(ctx, piece)
		if err == nil && *sorted == nil {
			*sorted, err = s.readSorted(ctx, ours)
		}
		if err != nil {
			return nil, err
		}
		for n, id := range ids {
			at, _ := slices.BinarySearch(*sorted, id)
			at += replaced[id]
			if at >= len(*sorted) || (*sorted)[at] != id {
				continue
			}
			found.Add(sharding.Run{First: span.First + uint64(n), Count: 1})
			if isTrial {
				replaced[id]++
			}
		}
	}
	return found, nil
}

// readSorted returns what some of the set's lists have for the records that count.
func (s *keySet) readSorted(ctx context.Context, lists [][]*volleyv1.IdentityPiece) ([]uint64, error) {
	all := []uint64{}
	reader := pieceReader{options: s.options, pieces: slices.Concat(lists...), isStored: true, mayBeNeeded: func(int) bool { return true }}
	for piece, span := range listSpans(lists...) {
		ids, err := reader.read(ctx, piece)
		if err != nil {
			return nil, err
		}
		for n, id := range ids {
			if s.only == nil || s.only.Contains(span.First+uint64(n)) {
				all = append(all, id)
			}
		}
	}
	slices.Sort(all)
	return all, nil
}

// stayingRows are those that some new records leave in the table.
type stayingRows struct {
	all rowSets
	// byRun counts each of them for the newest run that names it.
	byRun map[*run]uint64
}

// findStayingRows returns the rows in some files that are known to be of other records than those of the key sets.
// It leaves out the rows in replaced, and changes that.
func findStayingRows(ctx context.Context, runs []*run, files fileIndex, replaced rowSets, replacing ...*keySet) (stayingRows, error) {
	left := map[*run]rowSets{}
	for _, r := range runs {
		if r.spec == nil {
			continue
		}
		found, err := findReplacedRecords(ctx, r, replacing)
		if isLost(err) {
			continue
		}
		if err != nil {
			return stayingRows{}, err
		}
		left[r] = rowSets{}
		r.eachHeldGroup(files, func(group inventory.ReceiptGroup, _ bool) {
			left[r].add(group.Receipt)
			for receipt := range group.Runs() {
				for part := range receipt.Among(found) {
					replaced.add(part.Receipt)
				}
			}
		})
	}
	staying := stayingRows{all: rowSets{}, byRun: map[*run]uint64{}}
	for _, r := range runs {
		for part, set := range left[r] {
			set.Subtract(replaced.ofPart(part))
			set.Subtract(staying.all.ofPart(part))
			staying.all.ofPart(part).Union(set)
			staying.byRun[r] += set.Len()
		}
	}
	return staying, nil
}

func findReplacedRecords(ctx context.Context, r *run, replacing []*keySet) (*sharding.Bitmap, error) {
	all := sharding.NewBitmap(dataOf(r.spec).GetRecords())
	for _, keys := range replacing {
		found, err := keys.findRecords(ctx, r)
		if err != nil {
			return nil, err
		}
		all.Union(found)
	}
	return all, nil
}
