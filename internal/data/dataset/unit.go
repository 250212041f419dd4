// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"os"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/data/table"
	"github.com/volley-batch/volley/internal/sys/statcache"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// maxUnitMarks bounds the marks of a shard's own index. A later run reads 1/(2 × that) of the shard for one record.
const maxUnitMarks = 32

// BuiltUnit is a unit that has just been read. It has a temporary file until Close.
type BuiltUnit struct {
	*volleyv1.Unit
	Warnings []*volleyv1.Finding
	// index has all marks.
	index index
	// blobs is nil if it has no records.
	blobs *blobFile
}

// ReadBlob returns the content of a result of BlobsOfUnit.
func (u *BuiltUnit) ReadBlob(digest []byte) ([]byte, error) {
	return readBlob(context.Background(), &Built{blobs: u.blobs}, digest, "unit")
}

// setSchema completes the identities of a shard.
func (u *BuiltUnit) setSchema(s *schema) error {
	read := func(p *volleyv1.IdentityPiece) ([]byte, error) { return u.ReadBlob(p.GetDigest()) }
	return changeSchema(u.Unit, s, read, func(content []byte) ([]byte, error) { return u.blobs.put(content) })
}

// Close accepts nil.
func (u *BuiltUnit) Close() {
	if u != nil && u.blobs != nil {
		_ = u.blobs.f.Close() // a temporary file
	}
}

// changeSchema gives the records of a shard the identities that they have in a source with another schema. put stores
// a new piece, and returns its digest.
func changeSchema(u *volleyv1.Unit, s *schema, read func(*volleyv1.IdentityPiece) ([]byte, error), put func([]byte) ([]byte, error)) error {
	difference := u.GetSchemaIdentity() ^ s.Identity
	u.SchemaIdentity = s.Identity
	u.Media = s.Media
	if difference == 0 {
		return nil
	}
	changed := make([]*volleyv1.IdentityPiece, len(u.GetIdentities()))
	for i, p := range u.GetIdentities() {
		content, err := read(p)
		if err != nil {
			return err
		}
		for entry := range slices.Chunk(content, pieceEntry) {
			binary.LittleEndian.PutUint64(entry, binary.LittleEndian.Uint64(entry)^difference)
		}
		changed[i] = &volleyv1.IdentityPiece{Records: p.GetRecords()}
		changed[i].Digest, err = put(content)
		if err != nil {
			return err
		}
	}
	u.Identities = changed
	return nil
}

// unitSource is what all units of a source share. It builds each as Build would for its files alone, so the records
// have the identities and keys that an exact plan gives them.
type unitSource struct {
	// m has the format, and no data.
	m          *volleyv1.Map
	at         location
	partitions partitionList
	// cacheDir is as in BuildOptions.
	cacheDir string
}

func (s unitSource) newBuilder(ctx context.Context, blobs *blobFile) *builder {
	o := BuildOptions{Keys: true, CopyBytes: -1, CacheDir: s.cacheDir}
	b := &builder{ctx: ctx, m: s.m, o: o, at: s.at, data: &volleyv1.DataSet{}, selected: newSelection(s.m.GetColumns()), blobs: blobs}
	b.index.bucketURL = s.at.bucketURL
	b.index.partitions = slices.Clone(s.partitions)
	b.allPartitions = s.partitions
	return b
}

func (s unitSource) tableFormat() table.Format {
	return table.Format(slices.Index(mapFormats[:], s.m.GetFormat()))
}

// buildRange identifies some objects.
func (s unitSource) buildRange(ctx context.Context, files []listedFile) (*BuiltUnit, error) {
	u, b, err := s.identifyRecords(ctx, &volleyv1.Unit{Name: s.at.label(files[0]), LastName: s.at.label(files[len(files)-1])}, files)
	if err == nil {
		u.IndexDigest = b.data.GetIndex()
	}
	return u, err
}

// buildShard reads one. Its identities still need setSchema, and its Media are those of its own values.
func (s unitSource) buildShard(ctx context.Context, unread *volleyv1.Unit) (*BuiltUnit, error) {
	u, b, err := s.identifyRecords(ctx, proto.CloneOf(unread), []listedFile{fileOfShard(s.at, unread)})
	if e, ok := errors.AsType[*sharding.Error](err); ok && e.NoRecords {
		return &BuiltUnit{Unit: proto.CloneOf(unread)}, nil
	}
	if err != nil {
		return nil, err
	}
	u.Index = encodeWithFewMarks(b.index)
	u.Media = b.schema.Media
	for _, w := range u.Warnings {
		if finding.KeyNotUnique.Is(w) { // it counts the records of the shard
			w.Text = "in " + u.GetName() + ", " + w.GetText()
		}
	}
	if s.m.GetFormat() == formatSamples {
		u.Columns = b.storedColumns
	}
	return u, nil
}

func (s unitSource) identifyRecords(ctx context.Context, u *volleyv1.Unit, files []listedFile) (*BuiltUnit, *builder, error) {
	blobs, err := newBlobFile()
	if err != nil {
		return nil, nil, err
	}
	b := s.newBuilder(ctx, blobs)
	b.isShard = s.m.GetFormat() != formatFiles
	for _, f := range files {
		b.found.add(f)
	}
	if err := b.build(table.Options{Format: s.tableFormat()}, b.isShard); err != nil {
		_ = blobs.f.Close() // a temporary file
		return nil, nil, err
	}
	u.Records = b.data.GetRecords()
	u.Identities = b.data.GetIdentities()
	u.Keys = KeysOf(b.data)
	return &BuiltUnit{Unit: u, Warnings: b.warnings, index: b.index, blobs: blobs}, b, nil
}

// describeShard returns it as an unread unit. The time of change tells of an edit of a local file whose size and time
// of modification were kept.
func describeShard(at location, f listedFile) *volleyv1.Unit {
	u := &volleyv1.Unit{Name: at.label(f), Etag: f.etag, Size: f.size}
	if at.bucketURL == "" {
		var stamp statcache.Stamp
		if info, err := os.Stat(at.path(f)); err == nil { // otherwise reading it fails
			stamp = statcache.StampOf(info)
		}
		u.Etag = fmt.Sprintf("%d %d", f.modTime, stamp.Changed)
	}
	return u
}

// fileOfShard is the inverse of describeShard.
func fileOfShard(at location, u *volleyv1.Unit) listedFile {
	f := listedFile{name: strings.TrimPrefix(u.GetName(), at.bucketURL), size: u.GetSize()}
	if at.bucketURL != "" {
		f.etag = u.GetEtag()
		return f
	}
	modTime, _, _ := strings.Cut(u.GetEtag(), " ")
	f.modTime, _ = strconv.ParseInt(modTime, 10, 64) // with another, the file counts as changed
	return f
}

func encodeWithFewMarks(x index) []byte {
	all := x.marks
	x.marks = nil
	step := len(all)/maxUnitMarks + 1
	for i := step - 1; i < len(all); i += step {
		x.marks = append(x.marks, all[i])
	}
	return slices.Concat(x.encode()...)
}

// BlobsOfUnit returns the digests of the blobs that a unit names, each once, but for those of Unit.is_in_table.
func BlobsOfUnit(u *volleyv1.Unit) [][]byte {
	if u.GetIsInTable() && len(u.GetIndexDigest()) > 0 {
		return [][]byte{u.GetIndexDigest()}
	}
	_, digests := BlobsOf(&volleyv1.DataSet{Index: u.GetIndexDigest(), Identities: u.GetIdentities(), Keys: u.GetKeys()})
	return digests
}

// SpecWithUnits returns a copy of a spec whose data set has the records, identities and keys of these units, as that
// of an exact plan would. The units are in the order of their records.
func SpecWithUnits(spec *volleyv1.JobSpec, units []*volleyv1.Unit) *volleyv1.JobSpec {
	spec = proto.CloneOf(spec)
	data := spec.GetSpace().GetMap().GetData()
	data.Records = 0
	data.Identities = nil
	data.Keys = nil
	for _, u := range units {
		data.Records += u.GetRecords()
		data.Identities = append(data.Identities, u.GetIdentities()...)
		data.Keys = append(data.Keys, u.GetKeys()...)
	}
	return spec
}

// listGainedTasks yields the records of each task from first to before end. One whose shard is unread has none.
func listGainedTasks(gained []*volleyv1.Unit, first, end uint64) iter.Seq[sharding.Run] {
	byTask := make(map[uint64]*volleyv1.Unit, len(gained))
	for _, u := range gained {
		byTask[u.GetFirstTask()] = u
	}
	return func(yield func(sharding.Run) bool) {
		for task := first; task < end; {
			u := byTask[task]
			for range sharding.TasksOfUnit(u) {
				if !yield(sharding.RecordsOfGainedTask(u, task)) {
					return
				}
				task++
			}
		}
	}
}
