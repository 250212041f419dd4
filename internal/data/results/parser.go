// SPDX-License-Identifier: Apache-2.0

package results

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/volley-batch/volley/internal/text"
)

const (
	// MaxValue is the length of the longest value that is kept, in bytes. A
	// longer one is replaced by null.
	MaxValue = 64 << 10
	// maxHeld bounds the bytes of all values of a text, not counting those that
	// later ones have replaced.
	maxHeld = 16 << 20
	// maxDepth bounds the nesting of objects and lists.
	maxDepth = 500
	// readSize is how much of a file is read at a time.
	readSize = 32 << 10
)

// Parse reads the objects of a text: one, several concatenated, or a list of
// them. remarks say which values could not be kept, and why. If the text ends
// inside an object (ErrTruncated), o holds the objects before it; after any
// other error it is nil. b is not retained.
func Parse(b []byte) (o *Object, remarks Remarks, err error) {
	return (&parser{b: text.Decode(b), line: 1}).readAll()
}

// Read is Parse for a stream of any length.
func Read(r io.Reader) (o *Object, remarks Remarks, err error) {
	return (&parser{r: text.NewReader(r), buf: make([]byte, readSize), line: 1}).readAll()
}

// parser is a streaming JSON parser. It holds only the values that are kept.
type parser struct {
	b      []byte // b[i:] is read and not yet parsed
	i      int
	r      io.Reader // the rest of the input; nil at its end
	buf    []byte
	err    error // of r
	line   int   // for errors
	lineAt int   // index in b of the line's start; negative if that was in an earlier chunk

	letters []byte // buffer of readWord
	held    int
	depth   int
	remarks []remark
	// dropped says that there were more remarks than are kept.
	dropped bool
}

// ErrTruncated is wrapped by the error for a text that ends inside an object.
// The program may still be writing it.
var ErrTruncated = errors.New("unexpected end")

// fill reads the next chunk if b is used up, and reports whether there is input
// left.
func (p *parser) fill() bool {
	for p.r != nil && p.i >= len(p.b) {
		p.lineAt -= len(p.b)
		n, err := p.r.Read(p.buf)
		p.b, p.i = p.buf[:n], 0
		if err != nil {
			if !errors.Is(err, io.EOF) {
				p.err = err
			}
			p.r = nil
		}
	}
	return p.i < len(p.b)
}

// peek returns the next byte, or 0 at the end, which is never valid JSON.
func (p *parser) peek() byte {
	if p.i < len(p.b) || p.fill() {
		return p.b[p.i]
	}
	return 0
}

// skipSpace skips white space and returns the next byte.
func (p *parser) skipSpace() byte {
	for {
		switch c := p.peek(); c {
		case '\n':
			p.i++
			p.line++
			p.lineAt = p.i
		case ' ', '\t', '\r':
			p.i++
		default:
			return c
		}
	}
}

func (p *parser) atEnd() bool { return p.i >= len(p.b) && !p.fill() }

// errorf returns an error at the next byte, or the reader's error if there was
// one.
func (p *parser) errorf(format string, args ...any) error {
	if p.err != nil {
		return p.err
	}
	return fmt.Errorf("invalid JSON: line %d, column %d: %w", p.line, p.i-p.lineAt+1, fmt.Errorf(format, args...))
}

func (p *parser) unexpected(want string) error {
	if p.atEnd() {
		return p.errorf("%w: want %s", ErrTruncated, want)
	}
	c := p.peek()
	if c == '\'' {
		return p.errorf("want %s, not ': JSON has double quotes; Python's json.dump writes them", want)
	}
	if c < ' ' || c > '~' {
		return p.errorf("want %s, not byte 0x%02x", want, c)
	}
	return p.errorf("want %s, not %c", want, c)
}

// readAll reads objects up to the end of the input. A list of objects counts as
// their concatenation.
func (p *parser) readAll() (*Object, Remarks, error) {
	c := p.skipSpace()
	list := c == '['
	if list {
		p.i++
		c = p.skipSpace()
	}
	switch {
	case c == '{':
	case p.err != nil:
		return nil, Remarks{}, p.err
	case p.atEnd():
		return nil, Remarks{}, fmt.Errorf("invalid JSON: %w: it is empty", ErrTruncated)
	case list:
		return nil, Remarks{}, errors.New(`not a JSON object but a list: give it a name, as in {"scores": […]}`)
	case c == '"' || c == '-' || c >= '0' && c <= '9':
		return nil, Remarks{}, errors.New(`not a JSON object but a single value: give it a name, as in {"loss": 0.25}`)
	default:
		return nil, Remarks{}, p.unexpected("an object ({)")
	}
	o, err := p.readObject("")
	if err != nil {
		return nil, Remarks{}, err
	}
	for {
		c := p.skipSpace()
		if list && c == ',' {
			p.i++
			c = p.skipSpace()
		}
		if c != '{' {
			break
		}
		earlier := p.remarks
		p.remarks = nil
		next, err := p.readObject("")
		if errors.Is(err, ErrTruncated) {
			return o, joinRemarks(earlier, p.dropped), err
		}
		if err != nil {
			return nil, Remarks{}, err
		}
		p.held -= o.Merge(next)
		o.joined = true
		p.remarks = append(slices.DeleteFunc(earlier, func(r remark) bool {
			return r.name != "" && (next.column("", r.name) != nil || o.column("", r.name) == nil)
		}), p.remarks...)
	}
	if list {
		if p.peek() != ']' {
			err := p.unexpected("another object, or ]")
			if errors.Is(err, ErrTruncated) {
				return o, joinRemarks(p.remarks, p.dropped), err
			}
			return nil, Remarks{}, err
		}
		p.i++
		p.skipSpace()
	}
	switch {
	case !p.atEnd():
		return nil, Remarks{}, p.unexpected("another object, or the end")
	case p.err != nil:
		return nil, Remarks{}, p.err
	}
	return o, joinRemarks(p.remarks, p.dropped), nil
}

// readObject reads from { to }.
func (p *parser) readObject(name string) (*Object, error) {
	if p.depth++; p.depth > maxDepth {
		return nil, p.errorf("objects are nested more than %d deep", maxDepth)
	}
	defer func() { p.depth-- }()
	p.i++
	o := &Object{}
	if p.skipSpace() == '}' {
		p.i++
		return o, nil
	}
	for {
		if p.skipSpace() != '"' {
			return nil, p.unexpected("a name in double quotes")
		}
		key, err := p.readKey()
		if err != nil {
			return nil, err
		}
		if p.skipSpace() != ':' {
			return nil, p.unexpected("a colon")
		}
		p.i++
		full := key
		if name != "" {
			full = name + "." + key
		}
		v, err := p.readValue(full)
		if err != nil {
			return nil, err
		}
		m := member{key, v}
		if p.held += m.keySize() + v.ownSize(); p.held > maxHeld {
			return nil, p.errorf("it has more than %d MiB of values: write them to a separate file", maxHeld>>20)
		}
		o.set(key, v)
		switch p.skipSpace() {
		case ',':
			p.i++
			if p.skipSpace() == '}' {
				return nil, p.errorf("a comma before }, without a value after it")
			}
		case '}':
			p.i++
			return o, nil
		default:
			return nil, p.unexpected("a comma or }")
		}
	}
}

func (p *parser) readValue(name string) (value, error) {
	switch c := p.skipSpace(); c {
	case '{':
		o, err := p.readObject(name)
		return value{object: o}, err
	case 0, ',', '}', ']', ':':
		return value{}, p.unexpected("the value of " + quote(name))
	case '"':
		w := boundedBuffer{most: MaxValue}
		if err := p.readString(name, &w); err != nil {
			return value{}, err
		}
		return p.valueOf(name, &w), nil
	case '[':
		w := boundedBuffer{most: MaxValue}
		if err := p.readList(name, &w); err != nil {
			return value{}, err
		}
		return p.valueOf(name, &w), nil
	default:
		b, flaw := p.readScalar(name)
		return value{json: bytes.Clone(b), flaw: flaw}, nil
	}
}

var null = []byte("null")

// valueOf returns the value collected in w, or null with a remark if it was too
// large.
func (p *parser) valueOf(name string, w *boundedBuffer) value {
	if w.full {
		p.addRemark(unreadable, name, tooLarge)
		return value{json: null, flaw: unreadable}
	}
	return value{json: slices.Clip(w.b)}
}

const tooLarge = "is left out: it is larger than 64 KiB; write large values to a separate file"

// boundedBuffer collects up to most bytes. Beyond that it drops them all and is
// full.
type boundedBuffer struct {
	b    []byte
	most int
	full bool
}

func (w *boundedBuffer) add(b ...byte) {
	if w.full = w.full || len(w.b)+len(b) > w.most; w.full {
		w.b = nil
		return
	}
	w.b = append(w.b, b...)
}

// readList copies a list without its white space.
func (p *parser) readList(name string, w *boundedBuffer) error {
	if p.depth++; p.depth > maxDepth {
		return p.errorf("lists are nested more than %d deep", maxDepth)
	}
	defer func() { p.depth-- }()
	p.i++
	w.add('[')
	if p.skipSpace() == ']' {
		p.i++
		w.add(']')
		return nil
	}
	for {
		switch c := p.skipSpace(); c {
		case '[':
			if err := p.readList(name, w); err != nil {
				return err
			}
		case '"':
			if err := p.readString(name, w); err != nil {
				return err
			}
		case '{':
			o, err := p.readObject(name)
			if err != nil {
				return err
			}
			p.held -= o.Size() - len("{}") // it is counted with the list
			if !w.full {
				w.add(o.Append(nil)...)
			}
		case 0, ',', '}', ']', ':':
			return p.unexpected("a value")
		default:
			b, _ := p.readScalar(name)
			w.add(b...)
		}
		switch p.skipSpace() {
		case ',':
			p.i++
			w.add(',')
			if p.skipSpace() == ']' {
				return p.errorf("a comma before ], without a value after it")
			}
		case ']':
			p.i++
			w.add(']')
			return nil
		default:
			return p.unexpected("a comma or ]")
		}
	}
}

// remark says what is wrong with a value, or with a key if name is empty.
type remark struct {
	flaw       flaw
	name, text string
}

// Remarks say which values of a text are not kept as they were written.
type Remarks struct {
	// Text is for users. Empty: all are kept.
	Text string
	// HasLoss says that a value is left out for another reason than being NaN or infinite.
	HasLoss bool
}

func (r remark) isLoss() bool { return r.flaw == unreadable }

// addRemark records a remark, once. Only the first three are kept, and the first loss.
func (p *parser) addRemark(flaw flaw, name, what string) {
	const most = 3
	r := remark{flaw, name, "a name " + what}
	if name != "" {
		r.text = quote(name) + " " + what
	}
	isFirstLoss := r.isLoss() && !slices.ContainsFunc(p.remarks, remark.isLoss)
	switch {
	case slices.Contains(p.remarks, r):
	case len(p.remarks) < most, isFirstLoss:
		p.remarks = append(p.remarks, r)
	default:
		p.dropped = true
	}
}

func joinRemarks(remarks []remark, more bool) Remarks {
	var texts []string
	for _, r := range remarks {
		texts = append(texts, r.text)
	}
	if more && len(texts) > 0 {
		texts = append(texts, "and more values")
	}
	return Remarks{strings.Join(texts, "; "), slices.ContainsFunc(remarks, remark.isLoss)}
}

// maxKey is the length of the longest name, in bytes.
const maxKey = 4 << 10

func (p *parser) readKey() (string, error) {
	w := boundedBuffer{most: maxKey}
	if err := p.readString("", &w); err != nil {
		return "", err
	}
	if w.full {
		return "", p.errorf("a name is longer than %d bytes", maxKey)
	}
	if plain := w.b[1 : len(w.b)-1]; !strings.Contains(string(plain), `\`) {
		return string(plain), nil
	}
	var key string
	if err := json.Unmarshal(w.b, &key); err != nil {
		return "", p.errorf("%w", err)
	}
	return key, nil
}

// readString copies a string with its quotes. It repairs the usual mistakes of
// hand-built JSON: raw newlines and tabs, and the backslashes of Windows paths.
func (p *parser) readString(name string, w *boundedBuffer) error {
	line, column := p.line, p.i-p.lineAt+1
	p.i++
	w.add('"')
	from := len(w.b)
	for {
		if p.atEnd() {
			if p.err != nil {
				return p.err
			}
			return fmt.Errorf("invalid JSON: line %d, column %d: %w of the string that starts here", line, column, ErrTruncated)
		}
		n := p.i
		for n < len(p.b) && p.b[n] != '"' && p.b[n] != '\\' && p.b[n] >= ' ' {
			n++
		}
		if n > p.i {
			w.add(p.b[p.i:n]...)
			p.i = n
			continue
		}
		c := p.b[n]
		p.i++
		switch c {
		case '"':
			if !w.full && !utf8.Valid(w.b[from:]) {
				p.addRemark(repaired, name, "is not valid UTF-8")
				valid := text.Valid(string(w.b[from:]))
				w.b = append(w.b[:from], valid...)
			}
			w.add('"')
			return nil
		case '\\':
			if !p.readEscape(w) {
				p.addRemark(repaired, name, `has a \ that starts no JSON escape, and is kept as it is`)
			}
		default:
			if c == '\n' {
				p.line++
				p.lineAt = p.i
			}
			w.add(fmt.Appendf(nil, `\u%04x`, c)...)
		}
	}
}

// readEscape copies what follows a backslash, and returns false if that is not
// a valid escape.
func (p *parser) readEscape(w *boundedBuffer) bool {
	c := p.peek()
	if c != 0 && strings.IndexByte(`"\/bfnrt`, c) >= 0 {
		p.i++
		w.add('\\', c)
		return true
	}
	if c != 'u' {
		w.add('\\', '\\')
		return false
	}
	p.i++
	var digits []byte
	for len(digits) < 4 {
		c := p.peek()
		if c == 0 || !strings.ContainsRune("0123456789abcdefABCDEF", rune(c)) {
			w.add('\\', '\\', 'u')
			w.add(digits...)
			return false
		}
		digits = append(digits, c)
		p.i++
	}
	w.add('\\', 'u')
	w.add(digits...)
	return true
}

// readWord reads a number or a keyword. The result is valid until the next
// call.
func (p *parser) readWord() []byte {
	p.letters = p.letters[:0]
	for !p.atEnd() {
		n := p.i
		for n < len(p.b) && !endsWord[p.b[n]] {
			n++
		}
		if room := MaxValue + 1 - len(p.letters); room > 0 {
			p.letters = append(p.letters, p.b[p.i:min(n, p.i+room)]...)
		}
		if p.i = n; n < len(p.b) {
			break
		}
	}
	return p.letters
}

// endsWord are the bytes that end a word.
var endsWord = func() (t [256]bool) {
	for c := range 256 {
		t[c] = c <= ' ' || strings.IndexByte(`,]}[{:"`, byte(c)) >= 0
	}
	return t
}()

// readScalar reads a number or a keyword and returns it as JSON, valid until
// the next call.
func (p *parser) readScalar(name string) ([]byte, flaw) {
	w := p.readWord()
	if isShortDecimal(w) {
		return w, flawless
	}
	if len(w) > MaxValue {
		p.addRemark(unreadable, name, tooLarge)
		return null, unreadable
	}
	s := string(w)
	switch s {
	case "true", "false", "null":
		return w, flawless
	case "True", "False": // of Python
		return []byte(strings.ToLower(s)), flawless
	case "None":
		return null, flawless
	}
	f, err := strconv.ParseFloat(s, 64)
	whole := !strings.ContainsAny(s, ".eE")
	switch valid := json.Valid(w); {
	case valid && (err == nil || whole):
		return w, flawless // as it was written
	case valid:
		p.addRemark(notFinite, name, "is too large for a 64-bit number")
	case err == nil && !math.IsNaN(f) && !math.IsInf(f, 0):
		return strconv.AppendFloat(nil, f, 'g', -1, 64), flawless
	case err == nil && math.IsNaN(f):
		p.addRemark(notFinite, name, "is NaN")
	case err == nil:
		p.addRemark(notFinite, name, "is infinite")
	default:
		p.addRemark(unreadable, name, "is not a JSON value: "+text.Clip(s, 20))
		return null, unreadable
	}
	return null, notFinite
}

// isShortDecimal reports whether a word is a plain number such as 12.5, the
// common case.
func isShortDecimal(w []byte) bool {
	if len(w) > 0 && w[0] == '-' {
		w = w[1:]
	}
	if len(w) == 0 || len(w) > 20 || w[0] == '0' && len(w) > 1 && w[1] != '.' {
		return false
	}
	point := -1
	for i, c := range w {
		switch {
		case c >= '0' && c <= '9':
		case c == '.' && point < 0 && i > 0 && i+1 < len(w):
			point = i
		default:
			return false
		}
	}
	return true
}

func quote(name string) string { return strconv.Quote(text.Clip(name, 60)) }
