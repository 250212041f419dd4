// SPDX-License-Identifier: Apache-2.0

package notifykind

import (
	"fmt"
	"slices"
	"strings"
)

// OfJobs returns the kinds that a job can ask for.
func OfJobs() []string {
	return []string{"started", "succeeded", "failed", "cancelled", "ended", "late", "stuck"}
}

// OfReceivers returns the kinds that a receiver can ask for.
func OfReceivers() []string { return append(OfJobs(), "node", "queue", "limit", "problem") }

// OrDefault returns the kinds that a job's `on` means.
func OrDefault(kinds []string) []string {
	if len(kinds) == 0 {
		return []string{"ended", "late", "stuck"}
	}
	return kinds
}

// Parse returns the kinds in words, which may be lists with commas, in lower case and each once.
func Parse(words, known []string) (kinds []string, err error) {
	for _, list := range words {
		for word := range strings.SplitSeq(list, ",") {
			kind := strings.Replace(strings.ToLower(strings.TrimSpace(word)), "canceled", "cancelled", 1)
			if !slices.Contains(known, kind) {
				return nil, fmt.Errorf("%.40q is not one of %s", word, strings.Join(known, ", "))
			}
			if !slices.Contains(kinds, kind) {
				kinds = append(kinds, kind)
			}
		}
	}
	return kinds, nil
}

// Cover reports whether the kinds include a type of notification, such as "job.failed" or "node.lost".
func Cover(kinds []string, notificationType string) bool {
	subject, change, _ := strings.Cut(notificationType, ".")
	failed := change == "failed" || change == "cancelled"
	return slices.ContainsFunc(kinds, func(kind string) bool {
		return kind == subject || kind == change || kind == "failed" && failed || kind == "ended" && (failed || change == "succeeded")
	})
}
