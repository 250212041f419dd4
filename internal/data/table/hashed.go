// SPDX-License-Identifier: Apache-2.0

package table

import (
	"bytes"
	"math/bits"
	"slices"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// HashedRecord is what [Reader.HashRecords] says of a record.
type HashedRecord struct {
	// Hash depends on the names, types and values of its columns, and not on their order, encoding or compression.
	// Changing how it is computed reruns the records of all users.
	Hash uint64
	Size int64 // bytes of the values
	Mark uint64
	// SampleKey is the KeyColumn of a sample.
	SampleKey string
}

// HashedColumn is what [Reader.HashRecords] says of a column of the file, also of one outside the view.
type HashedColumn struct {
	Name string
	// Type is for comparing. It is empty for samples, and for Parquet's type that has only nulls.
	Type string
	// HasMedia: a binary value of Parquet was seen to be an encoded image, sound, video or document.
	HasMedia bool
}

// mediaStruct matches the nodeSignature of a struct with the fields bytes and path.
var mediaStruct = lazyregexp.New(`\([^"()]*("bytes":[^"()]*"path":|"path":[^"()]*"bytes":)[^"()]*\)`)

// HasMediaType reports whether the column has images, sounds or videos as Hugging Face stores them.
func (c HashedColumn) HasMediaType() bool { return mediaStruct.MatchString(c.Type) }

// mixHashes returns the hash of a sequence with one more element. It ends as SplitMix64 does.
func mixHashes(sequence, element uint64) uint64 {
	h := bits.RotateLeft64(sequence, 27)*0x9e3779b97f4a7c15 + element
	h = (h ^ h>>30) * 0xbf58476d1ce4e5b9
	h = (h ^ h>>27) * 0x94d049bb133111eb
	return h ^ h>>31
}

var mediaMagics = []string{"\xff\xd8\xff", "\x89PNG", "GIF8", "RIFF", "II*\x00", "MM\x00*", "fLaC", "OggS", "ID3", "\x1a\x45\xdf\xa3", "%PDF"}

// isMedia reports whether a value begins as a common file of media does. Short values may do so by chance.
func isMedia(value []byte) bool {
	return len(value) > 64 && (string(value[4:8]) == "ftyp" ||
		slices.ContainsFunc(mediaMagics, func(magic string) bool { return bytes.HasPrefix(value, []byte(magic)) }))
}
