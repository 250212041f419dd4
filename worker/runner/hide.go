// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// deviceNode is a character device, as GPUs are.
type deviceNode struct{ major, minor uint32 }

// HideNodes returns the value of Limits.Hidden for the given device nodes. Paths that are missing or
// not character devices are skipped.
func HideNodes(paths []string) string {
	if len(paths) == 0 {
		return "" // without an allocation: most tasks have none
	}
	var nodes []deviceNode
	for _, path := range paths {
		if n, ok := nodeAt(path); ok {
			nodes = append(nodes, n)
		}
	}
	slices.SortFunc(nodes, func(x, y deviceNode) int {
		return cmp.Or(cmp.Compare(x.major, y.major), cmp.Compare(x.minor, y.minor))
	})
	var b strings.Builder
	for i, n := range slices.Compact(nodes) {
		if i > 0 {
			b.WriteByte(' ')
		}
		fmt.Fprintf(&b, "%d:%d", n.major, n.minor)
	}
	return b.String()
}

// parseNodes reads what HideNodes has written.
func parseNodes(text string) []deviceNode {
	var nodes []deviceNode
	for field := range strings.FieldsSeq(text) {
		first, second, _ := strings.Cut(field, ":")
		major, err := strconv.ParseUint(first, 10, 32)
		minor, merr := strconv.ParseUint(second, 10, 32)
		if err == nil && merr == nil {
			nodes = append(nodes, deviceNode{uint32(major), uint32(minor)})
		}
	}
	return nodes
}
