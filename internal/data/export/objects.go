// SPDX-License-Identifier: Apache-2.0

package export

import (
	"io"

	"github.com/volley-batch/volley/internal/text/render"
)

// objectWriter takes a line with one JSON object for each row.
type objectWriter interface {
	add(line []byte) error
	Close() error
}

// objectEncoder writes rows as objects with the columns as members.
type objectEncoder struct {
	w objectWriter
	// keys has `"name":` for each column, and nil for one whose members stand in its place.
	keys [][]byte
	line []byte
}

func newObjects(l *layout, w objectWriter) *objectEncoder {
	e := &objectEncoder{w: w, keys: make([][]byte, len(l.columns))}
	for i, c := range l.columns {
		if !l.isGathering(i) {
			e.keys[i] = append(textValue(c.name).appendJSON(nil), ':')
		}
	}
	return e
}

func (e *objectEncoder) row(cells []value) error {
	b := append(e.line[:0], '{')
	for i, v := range cells {
		switch {
		case e.keys[i] != nil:
			b = append(v.appendJSON(append(b, e.keys[i]...)), ',')
		case v.kind == kindObject:
			b = append(append(b, v.text[1:len(v.text)-1]...), ',')
		}
	}
	e.line = append(b[:max(1, len(b)-1)], '}', '\n')
	return e.w.add(e.line)
}

func (e *objectEncoder) close() error { return e.w.Close() }

// jsonLines writes JSON lines.
type jsonLines struct{ w io.Writer }

func (l *jsonLines) add(line []byte) error {
	_, err := l.w.Write(line)
	return err
}

func (*jsonLines) Close() error { return nil }

// parsedObjects writes an indented list in JSON or YAML.
type parsedObjects struct{ *render.Array }

func (p parsedObjects) add(line []byte) error {
	tree, err := render.ParseJSON(line)
	if err != nil {
		return err
	}
	object, _ := tree.(render.Object) // objectEncoder writes nothing else
	return p.Add(object)
}
