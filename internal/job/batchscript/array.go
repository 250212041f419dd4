// SPDX-License-Identifier: Apache-2.0

package batchscript

import (
	"fmt"
	"strings"

	"github.com/volley-batch/volley/internal/text/indexlist"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// maxArrayIndex is the highest that Slurm can be set to allow.
const maxArrayIndex = 4_000_000

// Array is the value of --array. The zero value is no array.
type Array struct {
	// Size and Indexes are the results of sharding.ParseIndexes.
	Size    uint64
	Indexes []*volleyv1.IndexRange
	// AtOnce is the number after %.
	AtOnce int
}

// String spells the indexes for the key `array`, where a number alone would be a count.
func (a Array) String() string {
	if a.Indexes == nil || a.Size == 1 {
		return fmt.Sprintf("%d-%d", sharding.IndexAt(a.Indexes, 0), sharding.IndexAt(a.Indexes, a.Size-1))
	}
	return indexlist.Format(a.Indexes)
}

// parseArray reads 1-9:2,20%4.
func parseArray(text string) (a Array, err error) {
	list, limit, hasLimit := strings.Cut(text, "%")
	if hasLimit {
		atOnce, err := parseNumber(limit, 0, maxCount)
		if err != nil {
			return Array{}, fmt.Errorf("after %%: %w", err)
		}
		a.AtOnce = int(atOnce)
	}
	items := splitList(strings.TrimSuffix(strings.TrimPrefix(list, "["), "]"))
	a.Size, a.Indexes, err = sharding.ParseIndexes(strings.Join(items, ","))
	if err != nil {
		return Array{}, fmt.Errorf("%w: want indexes such as 1-10, 1-9:2 or 1,3", err)
	}
	if last := sharding.IndexAt(a.Indexes, a.Size-1); last > maxArrayIndex {
		return Array{}, fmt.Errorf("the index %d is above %d", last, maxArrayIndex)
	}
	return a, nil
}
