// SPDX-License-Identifier: Apache-2.0

package xlsx

import (
	"archive/zip"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"

	"golang.org/x/text/encoding/htmlindex"
)

var errMissingPart = errors.New("the archive lacks a file")

// archive has the parts of a workbook, which are files of XML, by their partName.
type archive struct {
	parts map[string]*zip.File
	// folder is that of workbook.xml, usually xl.
	folder string
}

// partName removes the differences that writers have between a reference and the name in the archive.
func partName(name string) string {
	return strings.TrimPrefix(path.Clean(strings.ToLower(strings.ReplaceAll(name, `\`, "/"))), "/")
}

func newArchive(files *zip.Reader) archive {
	a := archive{parts: map[string]*zip.File{}}
	for _, f := range files.File {
		name := partName(f.Name)
		a.parts[name] = f
		if a.folder == "" && path.Base(name) == "workbook.xml" {
			a.folder = path.Dir(name)
		}
	}
	return a
}

// readPart gives read a decoder of a part, whose name is absolute or relative to the workbook's folder.
func (a archive) readPart(name string, read func(*xml.Decoder) error) error {
	if !strings.HasPrefix(name, "/") && !strings.HasPrefix(name, `\`) {
		name = a.folder + "/" + name
	}
	f := a.parts[partName(name)]
	if f == nil {
		return fmt.Errorf("%w: %.100q", errMissingPart, name)
	}
	part, err := f.Open()
	if err != nil {
		return err
	}
	defer func() { _ = part.Close() }() // opened for reading
	d := xml.NewDecoder(part)
	d.CharsetReader = decodeCharset
	return read(d)
}

// decodePart unmarshals a whole part.
func (a archive) decodePart(name string, into any) error {
	return a.readPart(name, func(d *xml.Decoder) error { return d.Decode(into) })
}

// walkPart calls visit at each start tag of a part, except within the elements that visit decodes.
func (a archive) walkPart(name string, visit func(*xml.Decoder, xml.StartElement) error) error {
	return a.readPart(name, func(d *xml.Decoder) error {
		for {
			token, err := d.Token()
			if errors.Is(err, io.EOF) {
				return nil
			}
			if start, ok := token.(xml.StartElement); ok {
				err = visit(d, start)
			}
			if err != nil {
				return err
			}
		}
	})
}

func decodeCharset(name string, text io.Reader) (io.Reader, error) {
	encoding, err := htmlindex.Get(name)
	if err != nil {
		return nil, err
	}
	return encoding.NewDecoder().Reader(text), nil
}

func attribute(start xml.StartElement, name string) string {
	for _, a := range start.Attr {
		if a.Name.Local == name {
			return a.Value
		}
	}
	return ""
}
