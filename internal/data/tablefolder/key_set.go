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
	ours := listPieces(dataOf(s.spec))
	theirs := listPieces(dataOf(r.spec))
	sorted := &s.names
	if s.sharesKeysWith(r) && len(dataOf(s.spec).GetKeys()) > 0 && len(dataOf(r.spec).GetKeys()) > 0 {
		ours = ours[:1]
		theirs = theirs[:1]
		sorted = &s.keys
	}
	if *sorted == nil {
		all := []uint64{}
		if err := s.eachEntry(ctx, ours, func(record, id uint64) {
			if s.only == nil || s.only.Contains(record) {
				all = append(all, id)
			}
		}); err != nil {
			return nil, err
		}
		slices.Sort(all)
		*sorted = all
	}
	found := sharding.NewBitmap(dataOf(r.spec).GetRecords())
	return found, s.eachEntry(ctx, theirs, func(record, id uint64) {
		if _, ok := slices.BinarySearch(*sorted, id); ok {
			found.Add(sharding.Run{First: record, Count: 1})
		}
	})
}

func (s *keySet) eachEntry(ctx context.Context, lists [][]*volleyv1.IdentityPiece, f func(record, id uint64)) error {
	for _, pieces := range lists {
		record := uint64(0)
		for _, p := range pieces {
			ids, err := readPiece(ctx, s.options, p, true)
			if err != nil {
				return err
			}
			for _, id := range ids {
				f(record, id)
				record++
			}
		}
	}
	return nil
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
		r.eachHeldReceipt(files, func(receipt inventory.ReceiptRun, _ bool) {
			left[r].add(receipt)
			for part := range receipt.Among(found) {
				replaced.add(part)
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
