// SPDX-License-Identifier: Apache-2.0

package configfile

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// MaxBytes is the size of the largest file. Each task parses its file twice.
const MaxBytes = 4 << 20

// ErrTooLarge is for a file above MaxBytes.
var ErrTooLarge = errors.New("it is larger than 4 MiB")

var errUnknownEnding = errors.New("its name must end in .yaml, .yml, .json or .toml")

type format uint8

const (
	formatYAML format = iota + 1
	formatJSON
	formatTOML
)

var formatByEnding = map[string]format{".yaml": formatYAML, ".yml": formatYAML, ".json": formatJSON, ".jsonc": formatJSON, ".toml": formatTOML}

func formatOf(name string) format { return formatByEnding[strings.ToLower(path.Ext(name))] }

var parsers = map[format]func(text string) (documents []*node, _ error){formatYAML: parseYAML, formatJSON: parseJSON, formatTOML: parseTOML}

// encodingByMark has the encodings that a byte order mark announces. They keep the mark.
var encodingByMark = map[string]encoding.Encoding{
	"\xef\xbb\xbf": unicode.UTF8BOM,
	"\xff\xfe":     unicode.UTF16(unicode.LittleEndian, unicode.ExpectBOM),
	"\xfe\xff":     unicode.UTF16(unicode.BigEndian, unicode.ExpectBOM),
}

// File is a parsed configuration file. It is immutable.
type File struct {
	format    format
	encoding  encoding.Encoding
	text      string // UTF-8, without a byte order mark
	documents []*node
}

// Setting is a value for a dotted key.
type Setting struct {
	Key   string
	Value sharding.Value
}

// edit replaces the bytes between two offsets.
type edit struct {
	from, to int
	text     string
}

// Parse reads the content of a file whose name says its format.
func Parse(name string, content []byte) (*File, error) {
	f := &File{format: formatOf(name), encoding: encoding.Nop}
	if f.format == 0 {
		return nil, errUnknownEnding
	}
	if len(content) > MaxBytes {
		return nil, ErrTooLarge
	}
	for mark, announced := range encodingByMark {
		if bytes.HasPrefix(content, []byte(mark)) {
			f.encoding = announced
		}
	}
	text, decodeErr := f.encoding.NewDecoder().Bytes(content)
	back, encodeErr := f.encoding.NewEncoder().Bytes(text)
	isLossless := cmp.Or(decodeErr, encodeErr) == nil && bytes.Equal(back, content)
	if !isLossless || !utf8.Valid(text) || bytes.Contains(text, []byte{0}) {
		return nil, errors.New("its text is neither UTF-8, nor UTF-16 with a byte order mark")
	}
	f.text = string(text)
	return f.edited(nil)
}

// edited returns the file after edits, which are in order and do not overlap.
func (f *File) edited(edits []edit) (_ *File, err error) {
	var text strings.Builder
	done := 0
	for _, e := range edits {
		text.WriteString(f.text[done:e.from])
		text.WriteString(e.text)
		done = e.to
	}
	text.WriteString(f.text[done:])
	next := *f
	next.text = text.String()
	next.documents, err = parsers[f.format](next.text)
	return &next, err
}

// Check returns an error unless a key can be set to numbers and to each of values. It is ErrNoKey if the file lacks the key.
func (f *File) Check(key string, values []*volleyv1.Value) error {
	if _, err := f.Set([]Setting{{key, sharding.IntValue(0)}}); err != nil {
		return err
	}
	for _, v := range values {
		if !v.GetJson() { // only these can hold a null
			continue
		}
		if _, _, err := formatValue(v.GetStringValue(), f.format); err != nil {
			return fmt.Errorf("%s: %w", key, err)
		}
	}
	return nil
}

// NearKeys returns the keys that a missing one may mean, the likeliest first.
func (f *File) NearKeys(missing string) []string { return nearKeys(listKeys(f.documents), missing) }

// NeighborKeys returns the keys that the file has where a missing one would be.
func (f *File) NeighborKeys(missing string) []string { return neighborKeys(f.documents, missing) }

// Followers returns the other keys that change with a key, because they are YAML aliases of it.
func (f *File) Followers(key string) []string {
	r, err := newKeyFinder().find(f.documents, key)
	if err != nil {
		return nil
	}
	hasAnchor := slices.ContainsFunc(r, func(s step) bool { return s.value.anchor != "" })
	if _, isShared := f.unsharingEdit(r); isShared || !hasAnchor {
		return nil
	}
	return followerKeys(listKeys(f.documents), key, r)
}

// Set returns the content of the file with these values. A key below another one is set in that one's new value.
func (f *File) Set(settings []Setting) ([]byte, error) {
	for pending := settings; len(pending) > 0; {
		edits, later, err := f.planEdits(pending)
		if err != nil {
			return nil, err
		}
		f, err = f.edited(edits)
		if err != nil {
			return nil, fmt.Errorf("with the new values the file is not valid: %w", err)
		}
		pending = later
	}
	return f.encoding.NewEncoder().Bytes([]byte(f.text))
}

// planEdits returns the edits that can be made together, and the settings that must wait for them. Values that are written
// at their keys come first, so that copies of them have the new ones.
func (f *File) planEdits(settings []Setting) (edits []edit, later []Setting, _ error) {
	finder := newKeyFinder()
	var copies []edit
	for _, s := range settings {
		isAbove := func(other Setting) bool { return strings.HasPrefix(s.Key, other.Key+".") }
		if slices.ContainsFunc(settings, isAbove) {
			later = append(later, s)
			continue
		}
		r, err := finder.find(f.documents, s.Key)
		if err != nil {
			return nil, nil, err
		}
		if unshare, isShared := f.unsharingEdit(r); isShared {
			copies = append(copies, unshare)
			later = append(later, s)
			continue
		}
		e, err := f.replacingEdit(r.value(), s.Value)
		if err != nil {
			return nil, nil, fmt.Errorf("%s: %w", s.Key, err)
		}
		edits = append(edits, e)
	}
	byOffset := func(a, b edit) int { return cmp.Compare(a.from, b.from) }
	if len(edits) == 0 {
		return []edit{slices.MinFunc(copies, byOffset)}, later, nil
	}
	slices.SortFunc(edits, byOffset)
	for i := 1; i < len(edits); i++ {
		if edits[i].from < edits[i-1].to {
			return nil, nil, errors.New("two parameters have the same place in the file")
		}
	}
	return edits, later, nil
}

// unsharingEdit returns the edit that replaces the first YAML alias or merge on a route by a copy, if there is one.
func (f *File) unsharingEdit(r route) (_ edit, isShared bool) {
	for i, s := range r {
		if s.merge != nil {
			return overrideMerged(f.text, s.parent, s.member), true
		}
		if s.value.kind == kindAlias && i < len(r)-1 {
			return edit{s.value.from, s.value.to, copyOf(s.value.target)}, true
		}
	}
	return edit{}, false
}

func (f *File) replacingEdit(old *node, v sharding.Value) (edit, error) {
	if old.to == 0 {
		return edit{}, errors.New("a TOML table with a header or dotted keys cannot be replaced as a whole; set its keys")
	}
	text, is, err := formatReplacement(v, old.resolved(), f.text, f.format)
	if f.format == formatYAML {
		text = withProperties(old, text, is)
	}
	return edit{old.from, old.to, text}, err
}
