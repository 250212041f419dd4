// SPDX-License-Identifier: Apache-2.0

package table

import (
	"archive/tar"
	"bufio"
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// The columns that every sample of WebDataset has: the name of its members without their endings, and that of its shard.
const (
	KeyColumn = "__key__"
	URLColumn = "__url__"
)

const (
	tarBlock = 512
	// maxSample is in bytes. A sample is held in memory.
	maxSample = 1 << 30
	// maxKeysCompared bounds the memory of the search for samples whose members are apart.
	maxKeysCompared = 1 << 18

	dottedKeyHint = "an ending begins at the first dot of a name: use keys without dots"
)

// textEndings are those of the members that JSON has as text, and not in base64.
var textEndings = []string{"txt", "text", "transcript", "cls", "cls2", "id", "index", "json"}

func isTextMember(ending string) bool {
	return slices.Contains(textEndings, ending[strings.LastIndexByte(ending, '.')+1:])
}

// splitMemberName cuts a name at the first dot of its last element, as webdataset 1.0 does. ok is false for
// what belongs to no sample: names without an ending, hidden files such as the ._a.jpg of macOS, and __meta__/.
func splitMemberName(name string) (key, ending string, ok bool) {
	isMeta := func(s string) bool { return len(s) >= 4 && strings.HasPrefix(s, "__") && strings.HasSuffix(s, "__") }
	dir, base := path.Split(strings.ToValidUTF8(name, "\uFFFD"))
	stem, ending, _ := strings.Cut(base, ".")
	top, _, _ := strings.Cut(name, "/")
	return dir + stem, strings.ToLower(ending), stem != "" && ending != "" && !isMeta(top) && !isMeta(ending)
}

// sampleReader reads the samples of a tar file. A mark is the offset of a header in the uncompressed archive.
type sampleReader struct {
	src         Source
	compression compression
	view        View

	in       *bufio.Reader
	closer   io.Closer
	archive  *tar.Reader // nil before the first read
	offset   int64       // of what in gives next
	ahead    *tar.Header // of the next sample's first member; nil at the end
	aheadAt  int64
	warnings []*volleyv1.Finding

	// The last sample.
	key     string
	members []sampleMember
	content bytes.Buffer
	record  []byte
}

type sampleMember struct {
	ending   string
	isRead   bool
	from, to int // in sampleReader.content
}

func openSamples(src Source, d *Dialect) *Reader {
	return &Reader{dialect: d, keys: &keySet{}, records: &sampleReader{src: src, compression: d.compression}}
}

// Read gives the archive its bytes.
func (s *sampleReader) Read(p []byte) (int, error) {
	n, err := s.in.Read(p)
	s.offset += int64(n)
	return n, err
}

func (s *sampleReader) line() int64                 { return 0 }
func (s *sampleReader) mark() uint64                { return uint64(s.aheadAt) }
func (s *sampleReader) canSeek() bool               { return s.compression == uncompressed }
func (s *sampleReader) warned() []*volleyv1.Finding { return s.warnings }

func (s *sampleReader) close() {
	if s.closer != nil {
		_ = s.closer.Close() // frees buffers
	}
	s.closer, s.archive = nil, nil
}

func (s *sampleReader) seek(mark uint64) error {
	s.close()
	s.offset = 0
	if s.canSeek() {
		s.offset = int64(mark)
	}
	r, err := s.compression.open(io.NewSectionReader(s.src, s.offset, s.src.Size-s.offset))
	if err != nil {
		return s.fault(err)
	}
	s.in, s.closer, s.archive = bufio.NewReaderSize(r, bufferSize), r, tar.NewReader(s)
	if _, err := io.CopyN(io.Discard, s, int64(mark)-s.offset); err != nil {
		return s.fault(err)
	}
	return s.findMember()
}

func (s *sampleReader) fault(err error) error {
	switch {
	case errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, io.EOF):
		return &Error{Name: s.src.Name, Msg: fmt.Sprintf("the tar file is cut off after %d bytes", s.offset), Hint: "was it closed, and copied whole?"}
	case errors.Is(err, tar.ErrHeader) && s.aheadAt == 0:
		return &Error{Name: s.src.Name, Msg: "this is not a tar file", Hint: "say what it is with `format`"}
	case errors.Is(err, tar.ErrHeader):
		return &Error{Name: s.src.Name, Msg: fmt.Sprintf("the tar file is damaged at byte %d", s.aheadAt)}
	}
	return &Error{Name: s.src.Name, Msg: "read tar: " + err.Error(), Err: err}
}

func (s *sampleReader) warnOnce(msg, hint string) {
	if !slices.ContainsFunc(s.warnings, func(w *volleyv1.Finding) bool { return w.GetRemedy() == hint }) {
		s.warnings = append(s.warnings, finding.SamplesMisread.NewWithRemedy(s.src.Name, msg, hint))
	}
}

// findMember sets ahead to the next member of a sample.
func (s *sampleReader) findMember() error {
	for {
		if _, err := io.Copy(io.Discard, s.archive); err != nil {
			return s.fault(err)
		}
		s.ahead, s.aheadAt = nil, (s.offset+tarBlock-1)/tarBlock*tarBlock
		h, err := s.archive.Next()
		if errors.Is(err, io.EOF) && s.offset > s.aheadAt { // it has read the zeros that end an archive
			return s.checkEnd()
		}
		if err != nil {
			return s.fault(err)
		}
		switch _, _, ok := splitMemberName(h.Name); {
		case !ok:
		case h.Typeflag == tar.TypeLink, h.Typeflag == tar.TypeSymlink:
			s.warnOnce("links such as "+clip(h.Name)+" are left out", "pack the shard with `tar --dereference --hard-dereference`")
		case h.Typeflag == tar.TypeReg, h.Typeflag == tar.TypeGNUSparse:
			s.ahead = h
			return nil
		}
	}
}

// checkEnd reads what follows the archive, and so the checksum of a compressed one.
func (s *sampleReader) checkEnd() error {
	for {
		switch b, err := s.in.ReadByte(); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return s.fault(err)
		case b != 0:
			return &Error{Name: s.src.Name, Msg: "more data follow the end of the tar file", Hint: "join shards with `tar --concatenate`, not with cat"}
		}
	}
}

// readSample sets key, members and content, or returns io.EOF.
func (s *sampleReader) readSample() error {
	if s.archive == nil {
		if err := s.seek(0); err != nil {
			return err
		}
	}
	if s.ahead == nil {
		return io.EOF
	}
	s.members = s.members[:0]
	s.content.Reset()
	for s.ahead != nil {
		key, ending, _ := splitMemberName(s.ahead.Name)
		if len(s.members) > 0 && key != s.key {
			break
		}
		s.key = key
		if err := s.readMember(ending); err != nil {
			return err
		}
		if err := s.findMember(); err != nil {
			return err
		}
	}
	return nil
}

func (s *sampleReader) readMember(ending string) error {
	m := sampleMember{ending: ending, isRead: s.view.has(ending) && (!s.view.NoBulk || isTextMember(ending)), from: s.content.Len()}
	switch {
	case slices.ContainsFunc(s.members, func(other sampleMember) bool { return other.ending == ending }):
		return &Error{Name: s.src.Name, Msg: fmt.Sprintf("the sample %s has two members with the ending %s", clip(s.key), clip(ending))}
	case len(s.members) == MaxColumns:
		return s.tooManyEndings()
	case !m.isRead:
	case s.ahead.Size > int64(maxSample-m.from):
		return &Error{Name: s.src.Name, Msg: fmt.Sprintf("the sample %s has more than %d MiB", clip(s.key), maxSample>>20)}
	default:
		if _, err := s.content.ReadFrom(s.archive); err != nil {
			return s.fault(err)
		}
	}
	m.to = s.content.Len()
	s.members = append(s.members, m)
	return nil
}

func (s *sampleReader) tooManyEndings() error {
	return &Error{Name: s.src.Name, Msg: fmt.Sprintf("the members have more than %d endings", MaxColumns), Hint: dottedKeyHint}
}

func (s *sampleReader) next() ([]byte, error) {
	if err := s.readSample(); err != nil {
		return nil, err
	}
	b := appendString(append(s.record[:0], `{"`+KeyColumn+`":`...), s.key)
	if s.view.has(URLColumn) {
		b = appendString(append(b, `,"`+URLColumn+`":`...), strings.ToValidUTF8(s.src.Name, "\uFFFD"))
	}
	for _, m := range s.members {
		if !m.isRead {
			continue
		}
		b = append(appendString(append(b, ','), m.ending), ':')
		switch content := s.content.Bytes()[m.from:m.to]; {
		case s.view.RawMembers:
			b = strconv.AppendInt(b, int64(len(content)), 10)
		case isTextMember(m.ending):
			b = appendString(b, bytes.ToValidUTF8(content, []byte("\uFFFD")))
		default:
			b = append(base64.StdEncoding.AppendEncode(append(b, '"'), content), '"')
		}
	}
	s.record = append(b, '}')
	if s.view.RawMembers {
		s.record = append(append(s.record, '\n'), s.content.Bytes()...)
	}
	return s.record, nil
}

// hashRecords implements [Reader.HashRecords]. The order of a sample's members does not count.
func (s *sampleReader) hashRecords(yield func(HashedRecord) error) ([]HashedColumn, error) {
	columns := []HashedColumn{{Name: KeyColumn}, {Name: URLColumn}}
	endings, keys := map[string]int{}, map[uint64]bool{}
	for {
		mark := s.mark()
		if err := s.readSample(); errors.Is(err, io.EOF) {
			s.warnOfDottedKeys(columns, endings)
			return columns, nil
		} else if err != nil {
			return nil, err
		}
		key, sum := xxhash.Sum64String(s.key), uint64(0)
		if keys[key] {
			s.warnOnce("the members of "+clip(s.key)+" are apart, and so count as several samples", "pack the shard with `tar --sort=name`")
		} else if len(keys) < maxKeysCompared {
			keys[key] = true
		}
		for _, m := range s.members {
			endings[m.ending]++
			if endings[m.ending] == 1 {
				columns = append(columns, HashedColumn{Name: m.ending})
			}
			if m.isRead {
				sum += mixHashes(xxhash.Sum64String(m.ending), xxhash.Sum64(s.content.Bytes()[m.from:m.to]))
			}
		}
		if len(columns) > MaxColumns {
			return nil, s.tooManyEndings()
		}
		if err := yield(HashedRecord{Hash: mixHashes(key, sum), Size: int64(len(s.key) + s.content.Len()), Mark: mark, SampleKey: s.key}); err != nil {
			return nil, err
		}
	}
}

// warnOfDottedKeys warns of names such as cat.1.jpg and cat.2.jpg, which make one sample. samples counts those with each ending.
func (s *sampleReader) warnOfDottedKeys(columns []HashedColumn, samples map[string]int) {
	const few = 2 // an ending that is meant, such as view1.jpg, is in more
	for _, c := range columns {
		if dot := strings.LastIndexByte(c.Name, '.'); dot > 0 && samples[c.Name] <= few && strings.ContainsAny(c.Name[:dot], "0123456789 ") {
			s.warnOnce(clip(c.Name)+" is read as an ending, and so is a column of its own", dottedKeyHint)
		}
	}
}
