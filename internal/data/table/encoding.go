// SPDX-License-Identifier: Apache-2.0

package table

import (
	"bytes"
	"fmt"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/ianaindex"
	"golang.org/x/text/encoding/unicode/utf32"
	"golang.org/x/text/transform"
)

const utf8BOM = "\xef\xbb\xbf"

// lookupEncoding finds an encoding by its name at IANA or in Python. It is nil
// for UTF-8. Byte order marks are decoded as characters.
func lookupEncoding(name string) (encoding.Encoding, error) {
	key := strings.ReplaceAll(strings.ToLower(strings.TrimSpace(name)), "_", "-")
	switch bare := strings.ReplaceAll(key, "-", ""); bare {
	case "", "utf8", "utf8sig", "utf8bom", "ascii", "usascii":
		return nil, nil
	case "utf16", "utf16le":
		key = "utf-16le"
	case "utf16be":
		key = "utf-16be"
	case "utf32", "utf32le":
		return utf32.UTF32(utf32.LittleEndian, utf32.IgnoreBOM), nil
	case "utf32be":
		return utf32.UTF32(utf32.BigEndian, utf32.IgnoreBOM), nil
	case "latin1", "iso88591": // files that are said to be so have € and curly quotes
		key = "windows-1252"
	case "latin9":
		key = "iso-8859-15"
	case "macroman":
		key = "macintosh"
	case "shiftjis", "sjis", "cp932", "windows31j":
		key = "shift_jis"
	case "gb2312":
		key = "gbk"
	case "cp949":
		key = "euc-kr"
	case "cp950":
		key = "big5"
	default:
		if page, ok := strings.CutPrefix(bare, "cp"); ok && (strings.HasPrefix(page, "125") || page == "874") {
			key = "windows-" + page
		}
	}
	e, err := ianaindex.IANA.Encoding(key)
	if err != nil || e == nil {
		return nil, fmt.Errorf("unknown encoding %s", clip(name))
	}
	return e, nil
}

// CheckEncoding says whether name is good for [Options.Encoding].
func CheckEncoding(name string) error {
	_, err := lookupEncoding(name)
	return err
}

// detectEncoding returns the name of the encoding of a file that begins with
// head; "" is UTF-8. A byte order mark counts for more than what was said.
func detectEncoding(name string, head []byte, said string) (string, error) {
	e, err := lookupEncoding(said)
	if err != nil {
		return "", &Error{Name: name, Msg: err.Error(), Hint: "use a name such as utf-8, utf-16le, windows-1252, shift_jis or gbk"}
	}
	for _, bom := range [][2]string{
		{utf8BOM, ""},
		{"\xff\xfe\x00\x00", "utf-32le"},
		{"\x00\x00\xfe\xff", "utf-32be"},
		{"\xff\xfe", "utf-16le"},
		{"\xfe\xff", "utf-16be"},
	} {
		if bytes.HasPrefix(head, []byte(bom[0])) {
			return bom[1], nil
		}
	}
	if e == nil {
		return "", nil
	}
	// Every byte is valid in such an encoding, so nothing else would notice.
	if _, singleByte := e.(*charmap.Charmap); singleByte {
		lines := head[:bytes.LastIndexAny(head, "\r\n")+1]
		if utf8.Valid(lines) && utf8.RuneCount(lines) < len(lines) {
			return "", &Error{Name: name, Msg: "the text is UTF-8, and would be garbled as " + said, Hint: "remove `encoding`"}
		}
	}
	return said, nil
}

// strictDecoder writes an invalid byte where a decoder has put U+FFFD for bad
// input, so that the check for UTF-8 finds it, in its line.
type strictDecoder struct {
	transform.Transformer
	genuine []byte // U+FFFD in the encoding; nil if it has none
}

func newStrictDecoder(e encoding.Encoding) strictDecoder {
	d := strictDecoder{Transformer: e.NewDecoder()}
	if b, err := e.NewEncoder().Bytes([]byte("\ufffd")); err == nil {
		d.genuine = b
	}
	return d
}

func (d strictDecoder) Transform(dst, src []byte, atEOF bool) (nDst, nSrc int, err error) {
	nDst, nSrc, err = d.Transformer.Transform(dst, src, atEOF)
	if i := bytes.Index(dst[:nDst], []byte("\ufffd")); i >= 0 && (d.genuine == nil || !bytes.Contains(src[:nSrc], d.genuine)) {
		dst[i] = 0xff
	}
	return nDst, nSrc, err
}
