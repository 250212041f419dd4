// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/data/table"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// exampleFooter stands for all Parquet files with one Unit.column_types.
type exampleFooter struct {
	shard   *volleyv1.Unit
	columns []table.HashedColumn
	dialect table.Dialect
}

// hashColumnTypes returns Unit.column_types.
func hashColumnTypes(columns []table.HashedColumn) uint64 {
	var text []byte
	for _, c := range columns {
		text = appendText(appendText(text, c.Name), c.Type)
	}
	return identityOf(text)
}

// describeUnreadShards makes the data set of the first records, as far as the names of the shards tell.
func describeUnreadShards(b *builder, format table.Format) (err error) {
	b.index.bucketURL = b.at.bucketURL
	b.index.files = b.found.first(1)
	b.index.tables = []tableFile{{records: 1}}
	b.index.dialects = []table.Dialect{{Format: format}}
	b.index.partitions = nil
	b.schema = schema{Records: recordsAreParquet}
	b.data.Records = 1
	b.data.Tasks = 1
	b.data.Columns = uniteColumns(b.m.GetColumns(), b.allPartitions.listKeys())
	if format == table.WebDataset {
		b.schema.Records = recordsAreSamples
		b.data.Columns = uniteColumns([]string{table.KeyColumn, table.URLColumn}, b.data.GetColumns())
	}
	if format == table.Parquet && b.at.bucketURL == "" { // the job file's checks look at the first rows of a local table
		if footer, err := readParquetFooter(b.ctx, b.at, b.found.at(0)); err == nil && footer.Rows > 0 { // the plan reports an error
			b.data.Records = min(uint64(footer.Rows), maxComparedRecords)
			b.data.Tasks = b.data.GetRecords()
			b.index.tables[0].records = b.data.GetRecords()
		}
	}
	b.data.SharedPath = b.firstPath()
	b.data.Schema, err = b.schema.encode(b.m.GetOver())
	if err != nil {
		return err
	}
	b.data.Index, err = b.blobs.put(b.index.encode()...)
	return err
}

// describeShards gives b the columns and the schema that an exact plan has for some shards, and an index of examples.
// Some unit must have records.
func describeShards(b *builder, list *volleyv1.UnitList, footers map[uint64]*exampleFooter, media []string) (err error) {
	s := &tableScanner{builder: b, dialects: map[string]int{}, format: table.WebDataset}
	s.schema.Records = recordsAreSamples
	if b.m.GetFormat() == formatParquet {
		s.format = table.Parquet
		s.schema.Records = recordsAreParquet
	}
	shards := slices.DeleteFunc(slices.Clone(list.GetUnits()), func(u *volleyv1.Unit) bool { return u.GetRecords() == 0 })
	first := fileOfShard(b.at, shards[0])
	shards = append(shards, list.GetUnread()...)
	slices.SortFunc(shards, func(a, b *volleyv1.Unit) int { return strings.Compare(a.GetName(), b.GetName()) })
	dialect := table.Dialect{Format: s.format}
	isAdded := map[*exampleFooter]bool{}
	for _, u := range shards {
		s.addTypes(s.partitionFields(fileOfShard(b.at, u), s.format), &dialect)
		s.keys.add(u.GetColumns(), true)
		if footer := footers[u.GetColumnTypes()]; footer != nil && !isAdded[footer] {
			isAdded[footer] = true
			addExample(s, footer, media)
		}
	}
	if s.index.files.n == 0 {
		addToIndex(&s.index, first, 1, dialect)
	}
	if err := s.endColumns(); err != nil {
		return err
	}
	s.schema.Identity = s.schema.identityIn(b.m)
	s.schema.Partitions = b.allPartitions.listKeys()
	if b.at.bucketURL != "" {
		s.schema.RemoteFiles = s.index.files.n + len(list.GetUnits())
	}
	b.data.SharedPath = b.firstPath()
	b.data.Index, err = b.blobs.put(s.index.encode()...)
	return err
}

// listDecidedMedia returns the columns that have some. What an earlier run has decided for a set of types stays, since
// no run has seen all values, and another answer would change all identities.
func listDecidedMedia(units []*volleyv1.Unit) (media []string) {
	isDecided := map[uint64]bool{}
	for _, u := range units {
		isDecided[u.GetColumnTypes()] = isDecided[u.GetColumnTypes()] || u.GetSchemaIdentity() != 0
	}
	for _, u := range units {
		if u.GetSchemaIdentity() != 0 || !isDecided[u.GetColumnTypes()] {
			media = uniteColumns(media, u.GetMedia())
		}
	}
	return media
}

// addExample adds a file of Parquet to the index, and its columns to the schema.
func addExample(s *tableScanner, footer *exampleFooter, media []string) {
	example := schemaExample{File: s.index.files.n, Name: footer.shard.GetName(), Size: footer.shard.GetSize()}
	for _, c := range footer.columns {
		s.keys.add([]string{c.Name}, true)
		if s.selected.has(c.Name) {
			c.HasMedia = slices.Contains(media, c.Name)
			s.schema.addStoredColumn(example, c)
		}
	}
	addToIndex(&s.index, fileOfShard(s.at, footer.shard), 1, footer.dialect)
}

func addToIndex(x *index, f listedFile, records uint64, dialect table.Dialect) {
	x.tables = append(x.tables, tableFile{first: x.records(), records: records, dialect: len(x.dialects)})
	x.dialects = append(x.dialects, dialect)
	x.files.add(f)
}
