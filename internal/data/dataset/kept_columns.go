// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"context"
	"slices"

	"github.com/volley-batch/volley/internal/data/table"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// Where reading some columns costs as much as reading all, only so many bytes are read again to compare records. They
// are the beginnings of several files, since numbers often start anew in each.
const (
	maxComparedLocalBytes  = 256 << 20
	maxComparedRemoteBytes = 32 << 20
	maxComparedFiles       = 16
)

// KeptColumns are the columns of the records that tasks copy into the rows of their table.
type KeptColumns struct {
	// Names is nil for those that the Python package keeps by default.
	Names []string
}

// listDefaultKept is default_keep of the Python package. read are the columns that tasks get.
func listDefaultKept(read []string, s *schema, x *index) []string {
	return slices.DeleteFunc(slices.Clone(read), func(name string) bool {
		if s.Records == recordsAreSamples {
			return !slices.Contains(defaultSampleKey, name) && x.partitions.indexOf(name) < 0
		}
		return s.hasMedia(name)
	})
}

// needsComparing reports whether only the values can show that the kept columns tell the records apart.
func needsComparing(kept, read []string, x *index) bool {
	keepsAll := func(names ...string) bool {
		return !slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(kept, name) })
	}
	switch {
	case x.records() < 2:
		return false
	case len(x.tables) == 0:
		return !keepsAll("file") && !keepsAll("path")
	case x.dialects[0].Format == table.WebDataset && keepsAll(defaultSampleKey...):
		return false
	}
	return !keepsAll(read...)
}

// chooseComparedRuns returns the records to compare. isRemote says that reading them waits for S3.
func chooseComparedRuns(x *index, bytes int64, isRemote bool) (runs []sharding.Run) {
	all := []sharding.Run{{Count: min(x.records(), maxComparedRecords)}}
	budget := int64(maxComparedLocalBytes)
	switch {
	case len(x.tables) == 0:
		return all
	case isRemote:
		budget = maxComparedRemoteBytes
	case x.dialects[0].Format == table.Parquet, bytes <= budget:
		return all
	}
	files := min(len(x.tables), maxComparedFiles)
	for i, t := range x.tables[:files] {
		share := float64(budget) / float64(files) / float64(max(1, x.files.at(i).size))
		count := max(2, uint64(share*float64(t.records)))
		runs = append(runs, sharding.Run{First: t.first, Count: min(count, t.records, maxComparedRecords/uint64(files))})
	}
	return runs
}

// readIdentitiesOfRuns returns the identities of ascending runs of records, one after the other.
func readIdentitiesOfRuns(ctx context.Context, blobs Blobs, pieces []*volleyv1.IdentityPiece, runs []sharding.Run) (list []uint64, _ error) {
	var reader PieceReader
	first := uint64(0)
	for _, p := range pieces {
		end := first + uint64(p.GetRecords())
		for _, run := range runs {
			from := max(first, run.First)
			to := min(end, run.End())
			if from < to {
				ids, _, err := reader.Read(ctx, blobs, p)
				if err != nil {
					return nil, err
				}
				list = append(list, ids[from-first:to-first]...)
			}
		}
		first = end
	}
	return list, nil
}
