// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"maps"
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// tagMap returns tags as AWS writes them. It is never nil, since AWS answers with {}.
func tagMap(tags []*volleyv1.Tag) map[string]string {
	m := make(map[string]string, len(tags))
	for _, t := range tags {
		m[t.GetKey()] = t.GetValue()
	}
	return m
}

// tagList returns tags as Volley stores them: sorted by key.
func tagList(m map[string]string) []*volleyv1.Tag {
	var tags []*volleyv1.Tag
	for _, key := range slices.Sorted(maps.Keys(m)) {
		tags = append(tags, &volleyv1.Tag{Key: key, Value: m[key]})
	}
	return tags
}
