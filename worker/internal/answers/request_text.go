// SPDX-License-Identifier: Apache-2.0

package answers

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"encoding/json/jsontext"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"
)

const (
	// bodyEndBytes is how much is noted of each end of a long request.
	bodyEndBytes = 16 << 10
	// quoteBytes is how much of each end of a record's value is looked for, since programs shorten long texts.
	quoteBytes = 100
)

var jsonEscapes = regexp.MustCompile(`(\\u[0-9a-fA-F]{4}|\\["\\/bfnrt])+`)

// requestText is the words of a request, which tell for which record it is. The zero value has none.
type requestText struct {
	size int           // in bytes
	read func() string // undoes the escapes, which only a failure is worth
}

func newRequestText(address string, body []byte) requestText {
	if len(body) > 2*bodyEndBytes {
		body = slices.Concat(body[:bodyEndBytes], []byte(" "), body[len(body)-bodyEndBytes:])
	}
	return requestText{size: len(address) + cap(body), read: sync.OnceValue(func() string {
		plainAddress, _ := url.QueryUnescape(address) // empty after an error
		return address + " " + plainAddress + " " + jsonEscapes.ReplaceAllStringFunc(string(body), func(escapes string) (plain string) {
			_ = json.Unmarshal([]byte(`"`+escapes+`"`), &plain) // they are valid
			return plain
		})
	})}
}

// listQuoting returns the exchanges whose requests have the most of a record's values, if any has one.
func listQuoting(all []*exchange, record []byte) (best []*exchange) {
	quotes := listQuotes(record)
	most := 1
	for _, e := range all {
		quoted := 0
		for _, quote := range quotes {
			if e.text.read != nil && quote.isIn(e.text.read()) {
				quoted += len(quote.text)
			}
		}
		if quoted > most {
			most = quoted
			best = nil
		}
		if quoted == most {
			best = append(best, e)
		}
	}
	return best
}

// quote is a value of a record, or one end of it.
type quote struct {
	text           string
	isStart, isEnd bool // of the value
}

func listQuotes(record []byte) (quotes []quote) {
	decoder := jsontext.NewDecoder(bytes.NewReader(record), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	for {
		token, err := decoder.ReadToken()
		if err != nil {
			return quotes
		}
		container, position := decoder.StackIndex(decoder.StackDepth())
		isName := container == '{' && position%2 == 1
		if isName || (token.Kind() != '"' && token.Kind() != '0') {
			continue
		}
		for _, value := range listPlainTexts(token.String()) {
			value = strings.TrimSpace(value)
			if len(value) > quoteBytes {
				quotes = append(quotes, quote{text: value[:quoteBytes], isStart: true}, quote{text: value[len(value)-quoteBytes:], isEnd: true})
			} else if value != "" {
				quotes = append(quotes, quote{value, true, true})
			}
		}
	}
}

// listPlainTexts returns a value itself, or the strings in it if it is a pickle in base64, as the Python package makes of an
// item that is no JSON. It only looks for the two opcodes of strings, each followed by that which memoizes.
func listPlainTexts(value string) (texts []string) {
	const (
		protocol    = 0x80
		shortString = 0x8c
		longString  = 'X'
		memoize     = 0x94
	)
	pickle, err := base64.StdEncoding.DecodeString(value)
	if err != nil || len(pickle) == 0 || pickle[0] != protocol {
		return []string{value}
	}
	for at := 0; at+1 < len(pickle); at++ {
		start := at + 2
		size := int(pickle[at+1])
		if pickle[at] == longString && at+5 < len(pickle) {
			start = at + 5
			size = int(binary.LittleEndian.Uint32(pickle[at+1:]))
		} else if pickle[at] != shortString {
			continue
		}
		if end := start + size; end < len(pickle) && pickle[end] == memoize {
			texts = append(texts, string(pickle[start:end]))
			at = end
		}
	}
	return texts
}

// isIn does not take "item 3" for a part of "item 31".
func (q quote) isIn(text string) bool {
	isInWord := func(r rune, _ int) bool { return r < utf8.RuneSelf && (unicode.IsLetter(r) || unicode.IsDigit(r)) }
	for from := 0; ; from++ {
		found := strings.Index(text[from:], q.text)
		if found < 0 {
			return false
		}
		from += found
		extendsLeft := q.isStart && isInWord(utf8.DecodeLastRuneInString(text[:from]))
		extendsRight := q.isEnd && isInWord(utf8.DecodeRuneInString(text[from+len(q.text):]))
		if !extendsLeft && !extendsRight {
			return true
		}
	}
}
