// SPDX-License-Identifier: Apache-2.0

package export

import "github.com/volley-batch/volley/internal/data/rows"

// walker takes nested JSON apart, with a buffer for each depth. A result is valid until the next call for its depth.
type walker struct {
	objects [maxDepth + 1][]rows.Member
	lists   [maxDepth + 1][]string
}

func (w *walker) members(object string, depth int) []rows.Member {
	w.objects[depth], _ = rows.AppendMembers(w.objects[depth][:0], object) // compactValue has checked it
	return w.objects[depth]
}

func (w *walker) elements(list string, depth int) []string {
	w.lists[depth] = rows.AppendElements(w.lists[depth][:0], list)
	return w.lists[depth]
}
