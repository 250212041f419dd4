// SPDX-License-Identifier: Apache-2.0

package why

import (
	"slices"
	"strings"
)

// The beginnings of workers' remarks on GPUs. Such a remark has no semicolon.
const (
	UnusedGPU = "unused GPU: "
	HiddenGPU = "hidden GPU: "
	BusyGPU   = "busy GPU: "
)

// SplitGPURemark divides the remarks on a task into that on its GPUs, and the others.
func SplitGPURemark(detail string) (ofGPU, others string) {
	clauses := strings.Split(detail, "; ")
	i := slices.IndexFunc(clauses, func(s string) bool {
		return strings.HasPrefix(s, UnusedGPU) || strings.HasPrefix(s, HiddenGPU) || strings.HasPrefix(s, BusyGPU)
	})
	if i < 0 {
		return "", detail
	}
	return clauses[i], strings.Join(slices.Concat(clauses[:i], clauses[i+1:]), "; ")
}
