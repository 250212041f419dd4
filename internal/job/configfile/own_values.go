// SPDX-License-Identifier: Apache-2.0

package configfile

import (
	"crypto/sha256"
	"fmt"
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

// DigestWithout is equal for two files that tasks cannot tell apart once these keys are set. It is nil if they cannot be.
func (f *File) DigestWithout(keys []string) []byte {
	sum := sha256.New()
	// What the file has at a key decides how such values are written: see readAsOldType.
	probes := []sharding.Value{sharding.FloatValue(1)}
	for _, text := range []string{"no", "inf", "2027-01-01", "none", "[1]", "{}"} {
		probes = append(probes, sharding.StringValue(text))
	}
	for _, probe := range probes {
		var settings []Setting
		for _, key := range keys {
			settings = append(settings, Setting{key, probe})
		}
		content, err := f.Set(settings)
		if err != nil {
			return nil
		}
		fmt.Fprintf(sum, "%q %q", keys, content)
	}
	return sum.Sum(nil)
}
