// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"crypto/sha256"
	"encoding/hex"
	"path/filepath"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// defaultName derives a job name from a file name. Earlier results are found by
// that name, so the mapping must never change, and two files of one directory
// should get different names.
func defaultName(file string) string {
	base := filepath.Base(file)
	base = strings.TrimSuffix(base, filepath.Ext(base))
	if !isASCII(base) {
		return nonASCIIName(base)
	}
	name := asciiName(base, maxName)
	switch {
	case name == "":
		return "job"
	case digitsRE.MatchString(name): // it would look like a job id
		return "job-" + name[:min(len(name), maxName-len("job-"))]
	}
	return name
}

// asciiName keeps the characters that a job name may have, up to limit bytes.
func asciiName(base string, limit int) string {
	var b strings.Builder
	for _, r := range base {
		ok := r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9'
		switch {
		case ok, b.Len() > 0 && strings.ContainsRune("_.-", r):
			b.WriteRune(r)
		case b.Len() > 0 && !strings.HasSuffix(b.String(), "-"):
			b.WriteByte('-')
		}
		if b.Len() == limit {
			break
		}
	}
	return strings.TrimRight(b.String(), "-")
}

var latinRE = lazyregexp.New(`\p{Latin}+`)

func isASCII(s string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool { return r > unicode.MaxASCII })
}

// nonASCIIName returns the ASCII words of base plus a digest, which
// distinguishes обучение from тест.
func nonASCIIName(base string) string {
	// macOS stores ü as u plus a combining mark. Normalize, so that a file gets
	// the same name on every system.
	sum := sha256.Sum256([]byte(norm.NFC.String(base)))
	digest := "-x" + hex.EncodeToString(sum[:4]) // x: never a number
	plain := strings.Map(func(r rune) rune {
		if unicode.Is(unicode.Mn, r) {
			return -1
		}
		return r
	}, norm.NFD.String(base))
	plain = latinRE.ReplaceAllStringFunc(plain, func(word string) string {
		if isASCII(word) {
			return word
		}
		return "-" // drop the whole word: Straße
	})
	stem := asciiName(plain, maxName-len(digest))
	if stem == "" {
		stem = "job"
	}
	return stem + digest
}
