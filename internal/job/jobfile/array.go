// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"math"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// readArray takes a number of tasks, or a list of their indexes. One number in quotes could mean either, and is refused.
func readArray(d *decoder, n *node, path string, s jobSpec) {
	if isList := n.kind == kindString && strings.ContainsAny(n.text, "-,"); !isList {
		if count, ok := d.integer(n, path, 1, math.MaxInt64); ok {
			setArray(s, uint64(count), nil)
		}
		return
	}
	count, ranges, err := sharding.ParseIndexes(n.text)
	if err != nil {
		d.errorf(n, path, "write a number of tasks such as 100, or indexes such as 1-100, 1-9:2 or 1,3", "%s: %v", path, err)
		return
	}
	setArray(s, count, ranges)
}

func setArray(s jobSpec, count uint64, ranges []*volleyv1.IndexRange) {
	s.Space = &volleyv1.Space{Kind: &volleyv1.Space_Array{Array: count}}
	s.ArrayIndexes = ranges
}
