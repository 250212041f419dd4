// SPDX-License-Identifier: Apache-2.0

package tokenmeter

import (
	"strings"
	"unicode/utf8"
)

const (
	// charactersPerToken holds for English.
	charactersPerToken = 4
	// maxHead is in bytes, and enough for the name of a model.
	maxHead = 256
	// minEncodedRun is the length from which a run of base64 characters is a file, wherever it stands.
	minEncodedRun = 1024
	// minEncodedLine is the shortest line into which encoders break base64.
	minEncodedLine = 60
)

// text measures a JSON string, byte by byte.
type text struct {
	head []byte // its beginning, with '?' for what is not ASCII
	// characters leaves out encoded files.
	characters uint64
	// surcharge is in characters too: other scripts need more tokens than English does.
	surcharge uint64
	files     uint64
	hasSpace  bool

	run        encodedRun
	isEscaped  bool
	digitsLeft int  // of a \u escape
	code       rune // its value so far
}

// encodedRun is a series of characters of the base64 alphabets.
type encodedRun struct {
	length, lineLength           uint64
	hasUpper, hasLower, hasDigit bool
}

func (t *text) reset() { *t = text{head: t.head[:0]} }

// addByte reports whether c is the closing quote.
func (t *text) addByte(c byte) (isEnd bool) {
	switch {
	case t.digitsLeft > 0:
		t.code = t.code<<4 | rune(max(strings.IndexByte("0123456789abcdef", c|0x20), 0))
		t.digitsLeft--
		if t.digitsLeft == 0 {
			t.addCharacter(t.code)
		}
	case t.isEscaped:
		t.addEscaped(c)
	case c == '\\':
		t.isEscaped = true
	case c == '"':
		t.endRun()
		return true
	case c < utf8.RuneSelf:
		t.addCharacter(rune(c))
	case c >= 0xE0: // the first byte of a character says enough about its script
		t.addCharacter(firstWideCharacter)
	case c >= 0xC0:
		t.addCharacter(utf8.RuneSelf)
	}
	return false
}

func (t *text) addEscaped(c byte) {
	t.isEscaped = false
	switch c {
	case 'u':
		t.digitsLeft = 4
		t.code = 0
	case 'n':
		t.addCharacter('\n')
	case 'r':
		t.addCharacter('\r')
	case 't', 'b', 'f':
		t.addCharacter(' ')
	default:
		t.addCharacter(rune(c))
	}
}

// firstWideCharacter begins the scripts of Asia, in which a character is about a token. In the alphabets
// between ASCII and those, it is about half a token.
const firstWideCharacter = 0x800

func (t *text) addCharacter(c rune) {
	switch {
	case c >= firstWideCharacter:
		t.surcharge += charactersPerToken - 1
		c = '?'
	case c >= utf8.RuneSelf:
		t.surcharge += charactersPerToken/2 - 1
		c = '?'
	case c == ' ':
		t.hasSpace = true
	}
	t.characters++
	if len(t.head) < maxHead {
		t.head = append(t.head, byte(c))
	}
	if isPart := t.run.extend(c); !isPart {
		t.endRun()
	}
}

func (t *text) endRun() {
	if t.run.isFile() {
		t.characters -= t.run.length
		t.files++
	}
	t.run = encodedRun{}
}

// extend adds c to the run if it can be part of it.
func (r *encodedRun) extend(c rune) bool {
	switch {
	case 'a' <= c && c <= 'z':
		r.hasLower = true
	case 'A' <= c && c <= 'Z':
		r.hasUpper = true
	case '0' <= c && c <= '9':
		r.hasDigit = true
	case c == '\n' && r.lineLength >= minEncodedLine:
		r.lineLength = 0
	case !strings.ContainsRune("+/=-_\r", c):
		return false
	}
	r.length++
	r.lineLength++
	return true
}

// isFile tells base64 from a long number or a sequence of DNA.
func (r *encodedRun) isFile() bool {
	isMixed := r.hasUpper && r.hasLower && r.hasDigit
	return isMixed && r.length >= minEncodedRun
}

func tokensOf(characters uint64) uint64 {
	return (characters + charactersPerToken - 1) / charactersPerToken
}
