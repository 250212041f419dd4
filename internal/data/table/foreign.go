// SPDX-License-Identifier: Apache-2.0

package table

import "bytes"

const (
	hintUnpack = "unpack it, or compress the table alone with gzip or zstd"
	hintExport = "export it as CSV, JSON lines or Parquet"
)

const hintSamples = hintUnpack + "; a map reads its samples with `format: webdataset`"

const zipMagic = "PK\x03\x04"

// LFSPointer is how the file begins that Git leaves in the place of a large one which it has not fetched.
const LFSPointer = "version https://git-lfs.github.com/spec/"

// foreignFiles are what people take for tables, by their first bytes.
var foreignFiles = []struct {
	offset            int
	magic, what, hint string
}{
	{0, LFSPointer, "a pointer of Git LFS, and not the data", "fetch them with `git lfs pull`"},
	{0, "/annex/objects/", "a pointer of git-annex, and not the data", "fetch them with `git annex get`"},
	{0, zipMagic, "a zip archive", hintUnpack},
	{0, "PK\x05\x06", "a zip archive", hintUnpack},
	{0, "\xd0\xcf\x11\xe0", "an Excel workbook (.xls), one with a password, or another Office document", "save it as .xlsx without a password, or as CSV UTF-8"},
	{4, "1AY&SY", "compressed with bzip2", hintUnpack},
	{0, "\xfd7zXZ\x00", "compressed with xz", hintUnpack},
	{0, "\x04\x22\x4d\x18", "compressed with lz4", hintUnpack},
	{0, "7z\xbc\xaf", "a 7z archive", hintUnpack},
	{257, "ustar\x00", "a tar archive", hintSamples},
	{257, "ustar  \x00", "a tar archive", hintSamples},
	{0, "\x1f\x8b", "compressed twice", hintUnpack},
	{0, "\x28\xb5\x2f\xfd", "compressed twice", hintUnpack},
	{0, "PAR1\x15", "a compressed Parquet file", "unpack it: Parquet has compression of its own"},
	{0, "PARE\x15", "an encrypted Parquet file", ""},
	{0, "SQLite format 3\x00", "an SQLite database", hintExport},
	{0, "ARROW1\x00", "an Arrow (Feather) file", hintExport},
	{0, "\x89HDF", "an HDF5 file", hintExport},
	{0, "\x93NUMPY", "a NumPy array", hintExport},
}

// refuseForeign names a file that is none of the formats, or returns nil.
func refuseForeign(name string, head []byte) error {
	if bytes.HasPrefix(head, []byte(zipMagic)) {
		for _, part := range []string{"[Content_Types].xml", "_rels/", "docProps/", "xl/", "opendocument.spreadsheet"} {
			if bytes.Contains(head, []byte(part)) {
				return &Error{Name: name, Msg: "this is a workbook of Excel or LibreOffice (.xlsx, .ods)", Hint: "for .xlsx write `format: xlsx`; save another kind as .xlsx or as CSV UTF-8"}
			}
		}
	}
	for _, f := range foreignFiles {
		if len(head) > f.offset && bytes.HasPrefix(head[f.offset:], []byte(f.magic)) {
			return &Error{Name: name, Msg: "this is " + f.what, Hint: f.hint}
		}
	}
	return nil
}
