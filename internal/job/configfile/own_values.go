// SPDX-License-Identifier: Apache-2.0

package configfile

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/volley-batch/volley/sharding"
)

// OwnValue returns the text of the number, boolean or plain word that the file has at a key. ok is false for any other
// value, and for one that the file takes from another key.
func (f *File) OwnValue(key string) (text string, ok bool) {
	r, err := newKeyFinder().find(f.documents, key)
	if err != nil {
		return "", false
	}
	n := r.value()
	_, isShared := f.unsharingEdit(r)
	if isShared || n.anchor+n.tag != "" {
		return "", false
	}
	text = f.text[n.from:n.to]
	switch n.kind {
	case kindInteger, kindFloat:
		return text, !sharding.IsVersion(text) || n.kind == kindFloat // 010 may be octal
	case kindOther:
		return strings.ToLower(text), true
	case kindText:
		word := strings.Trim(text, `"'`)
		isQuotedNumber := word != text && sharding.NumberValue(word).Kind() != sharding.KindString
		return word, !isQuotedNumber && !strings.ContainsAny(word, "\"'\\\n")
	default:
		return "", false
	}
}

// SweptKey is a key that every point sets.
type SweptKey struct {
	Key string
	// Values has those of the points whose spelling may depend on what the file has at the key.
	Values []sharding.Value
}

// DigestWithout is equal for two files that tasks cannot tell apart once these keys are set, each to a value that it has
// in both sweeps. It is nil if they cannot be set.
func (f *File) DigestWithout(keys []SweptKey) []byte {
	sum := sha256.New()
	var settings []Setting
	for _, key := range keys {
		settings = append(settings, Setting{key.Key, sharding.FloatValue(0.5)})
		found, err := newKeyFinder().find(f.documents, key.Key)
		if err != nil {
			return nil
		}
		old := found.value()
		fmt.Fprintf(sum, "%q %q %q", key.Key, old.tag, f.listAdaptedValues(old.resolved(), key.Values))
	}
	content, err := f.Set(settings)
	if err != nil {
		return nil
	}
	sum.Write(content)
	return sum.Sum(nil)
}

// listAdaptedValues returns those values that are written in another way because of the type of old, each with that text.
func (f *File) listAdaptedValues(old *node, values []sharding.Value) []string {
	adapted := map[string]bool{}
	untyped := &node{kind: kindNull}
	for _, v := range values {
		text, _, _ := formatReplacement(v, old, f.text, f.format) // Check reports values that cannot be written
		usual, _, _ := formatReplacement(v, untyped, f.text, f.format)
		if text != usual {
			adapted[usual+" as "+text] = true
		}
	}
	return slices.Sorted(maps.Keys(adapted))
}
