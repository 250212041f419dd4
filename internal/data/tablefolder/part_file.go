// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base32"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/data/destination"
	"github.com/volley-batch/volley/internal/data/parquetpart"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	"github.com/volley-batch/volley/sharding"
)

var (
	// publishedName also matches partName, so that older programs refuse such a folder and add no rows to it.
	publishedName = lazyregexp.New(`^part-(\d{10})-(\d{20})-[A-Z2-7]{8}\.parquet$`)
	stagedName    = lazyregexp.New(`^(\d+)-(\d{20})\.staged$`)

	errDamagedPart = errors.New("it was cut off or replaced")
)

// checksumBytes is how much of a file's end its checksum covers.
const checksumBytes = 16 << 10

func checksummedEnd(content []byte) []byte { return content[max(len(content)-checksumBytes, 0):] }

// partFile is a file with rows of a task's part, a whole file, a merged file, or a member of that.
type partFile struct {
	path        string
	id          uint64
	size        int64
	isPublished bool
	// job has staged it; 0 if it is published.
	job uint64
	// firstRecord is in the name of a published file. aside is nil unless its rows were set aside.
	firstRecord uint64
	aside       *asideNote
	// version is from the listing in which the file was found, if any. The footer was read after that.
	version string
	// whole is nil for a task's part as Volley has made it.
	whole *wholeFile
	// A merged file has members, and no rows of its own. Each is a partFile with the id of its part, and the file as mergedIn.
	members  []*partFile
	mergedIn *partFile
	// generation is 0 for the file of one part, and for a merged file above that of each file that it was made from.
	generation uint64
	// held is set while many members are read from a merged file.
	held *OpenPart
	// access is read only for a merge.
	access fileAccess

	// These are read from the file. rows are numbered as the task wrote them; nil: it is whole or damaged, or was not read yet.
	rows *sharding.Set
	// schema is that of the footer, unless markIfBlank has changed it.
	schema       *parquetpart.Schema
	footerSchema *footerSchema
	checksum     string
	tailHash     uint64
	// hasRareEncodings: some readers cannot read it.
	hasRareEncodings bool
	// These are the columns that markIfBlank has read.
	blankColumns, filledColumns []string
}

// parsePartFile returns nil unless an entry of the table's folder, or else of its staging folder, is a task's part.
func parsePartFile(dir string, e destination.Entry, isPublished bool) *partFile {
	pattern := stagedName
	if isPublished {
		pattern = publishedName
	}
	match := pattern.FindStringSubmatch(e.Name)
	if match == nil {
		return nil
	}
	// A number that is too large gives one that no receipt names.
	f := &partFile{path: destination.Join(dir, e.Name), size: e.Size, version: e.Version, isPublished: isPublished}
	f.id, _ = strconv.ParseUint(match[2], 10, 64)
	if isPublished {
		f.firstRecord, _ = strconv.ParseUint(match[1], 10, 64)
	} else {
		f.job, _ = strconv.ParseUint(match[1], 10, 64)
	}
	return f
}

// parseIDInName returns 0 for any name but that of a published file.
func parseIDInName(name string) uint64 {
	if f := parsePartFile("", destination.Entry{Name: name}, true); f != nil {
		return f.id
	}
	return 0
}

func (f *partFile) name() string { return path.Base(f.path) }

// originalID is the id that its rows had in the table.
func (f *partFile) originalID() uint64 {
	if f.aside != nil {
		return f.aside.origin
	}
	return f.id
}

// file returns what the folder has of f: itself, or the merged file that it is a member of.
func (f *partFile) file() *partFile { return cmp.Or(f.mergedIn, f) }

// parts is the inverse of file.
func (f *partFile) parts() []*partFile {
	if f.members != nil {
		return f.members
	}
	return []*partFile{f}
}

// listRows takes a file that is not whole.
func (f *partFile) listRows() rowSets {
	sets := rowSets{}
	for _, part := range f.parts() {
		sets[part.id] = part.rows
	}
	return sets
}

// updateMembers tells them where the file is.
func (f *partFile) updateMembers() {
	for _, m := range f.members {
		m.mergedIn = f
		m.path = f.path
		m.isPublished = f.isPublished
		m.checksum = f.checksum
	}
}

// hasMergedName is also true of a merged file that a user has changed. Only its footer says which parts a file has.
func (f *partFile) hasMergedName() bool { return f.id >= firstMergedID }

func (f *partFile) isKept() bool { return f.whole != nil && f.whole.isKept }

func (f *partFile) isWriterPart() bool { return f.whole != nil && f.whole.isWriterPart() }

func (f *partFile) countRows() uint64 {
	switch {
	case f.whole != nil:
		return f.whole.rows
	case f.rows != nil:
		return f.rows.Len()
	}
	return countRowsOf(f.members)
}

// markChanged makes f a user's file. name and rows are those of wholeFile.
func (f *partFile) markChanged(name string, rows uint64) {
	f.whole = &wholeFile{name: name, rows: rows, isKept: true}
	f.rows = nil
	f.members = nil
}

// nameInTable sorts the parts by their first record, so that readers get the rows about in order.
func (f *partFile) nameInTable(firstRecord uint64) string {
	return fmt.Sprintf("part-%010d-%020d-%s.parquet", firstRecord, f.id, f.checksum)
}

func (f *partFile) checksumOf(content *destination.File) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%d %d %s", f.id, content.Size, checksummedEnd(content.Tail)))
	return base32.StdEncoding.EncodeToString(sum[:5])
}

// openContent fails with errDamagedPart only if the file could be read and is wrong.
func (f *partFile) openContent(ctx context.Context) (*OpenPart, error) {
	if f.mergedIn != nil {
		return f.mergedIn.openMember(ctx, f.id)
	}
	content, err := destination.OpenFile(ctx, f.path)
	if err != nil {
		return nil, err
	}
	checksum := f.checksumOf(content)
	if f.whole == nil && f.contradictsName(checksum) {
		content.Close()
		return nil, fmt.Errorf("%s: %w", f.path, errDamagedPart)
	}
	part, err := parquetpart.Open(content, content.Size)
	if err == nil {
		return &OpenPart{Part: part, TaskRows: part.OriginalRows(), content: content, checksum: checksum}, nil
	}
	content.Close()
	if f.isPublished || content.ReadError() != nil {
		return nil, fmt.Errorf("read %s: %w", f.path, errors.Join(err, content.ReadError()))
	}
	return nil, fmt.Errorf("%s: %w: %w", f.path, errDamagedPart, err)
}

func (f *partFile) openMember(ctx context.Context, id uint64) (_ *OpenPart, err error) {
	file := f.held
	if file == nil {
		if file, err = f.openContent(ctx); err != nil {
			return nil, err
		}
	}
	opened := &OpenPart{checksum: file.checksum}
	if file != f.held {
		opened.content = file.content
	}
	members := file.Members().Members // the checksum in its name vouches for them
	opened.Part, err = file.OpenMember(members[slices.IndexFunc(members, func(m parquetpart.Member) bool { return m.ID == id })])
	if err != nil {
		opened.Close()
		return nil, fmt.Errorf("read %s: %w", f.path, err)
	}
	opened.TaskRows = opened.OriginalRows()
	return opened, nil
}

// hold keeps a merged file open for its members, until release.
func (f *partFile) hold(ctx context.Context) (err error) {
	f.held, err = f.openContent(ctx)
	return err
}

func (f *partFile) release() {
	if f.held != nil {
		f.held.Close()
		f.held = nil
	}
}

func (f *partFile) contradictsName(checksum string) bool {
	return f.isPublished && !strings.HasSuffix(f.path, checksum+".parquet")
}

// readFooter completes f, and finds out whether a published file was changed. Damage is no error.
func (f *partFile) readFooter(ctx context.Context, schemas *schemaSet) error {
	content, err := destination.OpenFile(ctx, f.path)
	if err != nil {
		return err
	}
	defer content.Close()
	f.size = content.Size
	f.checksum = f.checksumOf(content)
	f.tailHash = hashTail(content.Size, content.Tail)
	f.rows = nil
	f.members = nil
	f.blankColumns = nil
	f.filledColumns = nil
	isChanged := f.contradictsName(f.checksum)
	switch part, err := parquetpart.Open(content, content.Size); {
	case err == nil:
		if err := f.describeContent(part, schemas); err != nil {
			return fmt.Errorf("read %s: %w", f.path, err)
		}
	case content.ReadError() != nil, f.isPublished && !isChanged:
		return fmt.Errorf("read %s: %w", f.path, errors.Join(err, content.ReadError()))
	}
	if f.whole != nil {
		f.rows = nil
		f.members = nil
	} else if isChanged {
		f.markChanged(f.name(), f.countRows())
	}
	return nil
}

func (f *partFile) describeContent(part *parquetpart.Part, schemas *schemaSet) error {
	schema, err := schemas.schemaOf(part)
	if err != nil {
		return err
	}
	f.setContent(part.OriginalRows(), schema, part.HasRareEncodings())
	list := part.Members()
	if list == nil {
		return nil
	}
	f.rows = nil
	f.generation = list.Generation
	for _, m := range list.Members {
		member := &partFile{id: m.ID, firstRecord: m.FirstRecord}
		content, err := part.OpenMember(m)
		if err == nil {
			err = member.describeContent(content, schemas)
		}
		if err != nil {
			return err
		}
		f.members = append(f.members, member)
	}
	f.updateMembers()
	return nil
}

// needsNewForm reports whether the part must be rewritten for a table with this schema, which may be nil.
func (f *partFile) needsNewForm(schema *parquetpart.Schema) bool {
	return schema != nil && (!schema.Equal(f.schema) || f.hasRareEncodings)
}

func (f *partFile) setContent(rows *sharding.Set, schema *footerSchema, hasRareEncodings bool) {
	f.rows = rows
	f.footerSchema = schema
	f.schema = schema.decoded
	f.hasRareEncodings = hasRareEncodings
}

// copyRows writes a file with those of the task's rows that f has. schema is as for parquetpart.Part.Rewrite.
func (f *partFile) copyRows(ctx context.Context, w io.Writer, wanted *sharding.Set, schema *parquetpart.Schema) error {
	part, err := f.openWithBlanks(ctx)
	if err != nil {
		return err
	}
	defer part.Close()
	return part.Rewrite(ctx, w, f.positionsOf(wanted), schema)
}

// isUnchanged compares a file that was read before with a new listing.
func (f *partFile) isUnchanged(ctx context.Context, listed *partFile) bool {
	if f.size != listed.size {
		return false
	}
	if f.version != "" && f.version == listed.version {
		return true
	}
	isSame, _ := f.hasSameChecksum(ctx) // the caller then reads it, and gets the error
	return isSame
}

// hasSameChecksum reports whether the file is still the one whose footer was read.
func (f *partFile) hasSameChecksum(ctx context.Context) (bool, error) {
	content, err := destination.OpenFile(ctx, f.path)
	if err != nil {
		return false, err
	}
	defer content.Close()
	return f.checksumOf(content) == f.checksum, nil
}

// positionsOf returns where in the file those of the task's rows are that it has. f may be nil.
func (f *partFile) positionsOf(wanted *sharding.Set) *sharding.Set {
	positions, at := new(sharding.Set), uint64(0)
	if f == nil || f.rows == nil {
		return positions
	}
	for held := range f.rows.Ranges() {
		for r := range wanted.RangesIn(held) {
			positions.AddRange(at+r.First-held.First, r.Count)
		}
		at += held.Count
	}
	return positions
}

// listFilesOf returns, once each, the files that some parts are in.
func listFilesOf(parts []*partFile) (files []*partFile) {
	seen := map[*partFile]bool{}
	for _, part := range parts {
		if f := part.file(); !seen[f] {
			seen[f] = true
			files = append(files, f)
		}
	}
	return files
}

// listPartsOf puts the members of each published merged file in its place. The rows of a staged one are all elsewhere.
func listPartsOf(files []*partFile) (parts []*partFile) {
	for _, f := range files {
		if f.isPublished {
			parts = append(parts, f.parts()...)
		} else {
			parts = append(parts, f)
		}
	}
	return parts
}
