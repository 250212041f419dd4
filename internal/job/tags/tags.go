// SPDX-License-Identifier: Apache-2.0

package tags

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/volley-batch/volley/internal/text"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// The limits of AWS. Lengths are in characters.
const (
	MaxCount = 50
	maxKey   = 128
	maxValue = 256
)

// Check returns the first violation of the rules, in a text that begins with "tags". The order does not matter.
func Check(list []*volleyv1.Tag) error {
	if len(list) > MaxCount {
		return fmt.Errorf("tags has %d entries, at most %d are allowed", len(list), MaxCount)
	}
	for i, t := range list {
		key := t.GetKey()
		switch keyLength, valueLength := utf8.RuneCountInString(key), utf8.RuneCountInString(t.GetValue()); {
		case keyLength == 0 || keyLength > maxKey:
			return fmt.Errorf("tags: the key %q must have 1 to %d characters", text.Clip(key, maxKey), maxKey)
		case valueLength > maxValue:
			return fmt.Errorf("tags: the value of %q has %d characters, at most %d are allowed", key, valueLength, maxValue)
		case slices.ContainsFunc(list[:i], func(earlier *volleyv1.Tag) bool { return earlier.GetKey() == key }):
			return fmt.Errorf("tags: the key %q is there twice", key)
		}
	}
	return nil
}

// Sorted returns the tags as they are stored: sorted by key, and without fields that this program does not know.
func Sorted(list []*volleyv1.Tag) []*volleyv1.Tag {
	var sorted []*volleyv1.Tag
	for _, t := range list {
		sorted = append(sorted, &volleyv1.Tag{Key: t.GetKey(), Value: t.GetValue()})
	}
	slices.SortStableFunc(sorted, func(a, b *volleyv1.Tag) int { return strings.Compare(a.GetKey(), b.GetKey()) })
	return sorted
}

// Change returns the sorted tags that are left after removing some keys, and then adding or replacing
// tags. A key to remove need not exist. The error is that of Check.
func Change(current, add []*volleyv1.Tag, removeKeys []string) ([]*volleyv1.Tag, error) {
	if err := Check(add); err != nil {
		return nil, err
	}
	changed := slices.DeleteFunc(slices.Clone(current), func(t *volleyv1.Tag) bool {
		return slices.Contains(removeKeys, t.GetKey()) || slices.ContainsFunc(add, func(a *volleyv1.Tag) bool { return a.GetKey() == t.GetKey() })
	})
	if changed = append(changed, add...); len(changed) > MaxCount {
		return nil, fmt.Errorf("tags: it would have %d, at most %d are allowed: remove some first", len(changed), MaxCount)
	}
	return Sorted(changed), nil
}

// Equal reports whether two sorted lists have the same tags.
func Equal(a, b []*volleyv1.Tag) bool {
	return slices.EqualFunc(a, b, func(x, y *volleyv1.Tag) bool { return x.GetKey() == y.GetKey() && x.GetValue() == y.GetValue() })
}
