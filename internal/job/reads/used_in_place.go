// SPDX-License-Identifier: Apache-2.0

package reads

import (
	"maps"
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxUsedInPlace bounds the paths that a client is asked to look at.
const maxUsedInPlace = 20_000

// ListUsedInPlace returns, sorted, the paths whose state a new job needs to be compared with some records. Those of
// the first records are preferred.
func ListUsedInPlace(records []*volleyv1.Reads) []string {
	names := map[string]bool{}
	for _, record := range records {
		for _, use := range record.GetPaths() {
			if use.GetStamp() != 0 && use.GetUses()&Written == 0 && len(names) < maxUsedInPlace {
				names[use.GetPath()] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(names))
}
