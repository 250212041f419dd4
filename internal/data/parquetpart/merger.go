// SPDX-License-Identifier: Apache-2.0

package parquetpart

import (
	"context"
	"encoding/json"
	"fmt"
	"io"

	"github.com/parquet-go/parquet-go/format"

	"github.com/volley-batch/volley/sharding"
)

const (
	// membersKey has the MemberList of a merged file, as JSON.
	membersKey = "volley:parts"
	// mergedMark is what a merged file has under originalRowsKey. Older programs cannot decode it, and refuse the file.
	mergedMark = "merged by volley 0.6.0 or later"
)

// MemberList says which parts a merged file has, in the order of their row groups.
type MemberList struct {
	// Generation is the caller's.
	Generation uint64   `json:"generation"`
	Members    []Member `json:"parts"`
}

// Member is a part within a merged file.
type Member struct {
	// ID and FirstRecord are the caller's.
	ID          uint64 `json:"id"`
	FirstRecord uint64 `json:"firstRecord"`
	// Its row groups are those from FirstGroup up to EndGroup. OriginalRows is a sharding.Set.
	FirstGroup   int    `json:"firstGroup"`
	EndGroup     int    `json:"endGroup"`
	OriginalRows []byte `json:"rows"`
}

// decodeMembers returns nil unless a Merger has written the file.
func decodeMembers(footer *format.FileMetaData) (*MemberList, error) {
	if mark, _ := findOwnNote(footer, originalRowsKey); mark != mergedMark {
		return nil, nil //nolint:nilnil // see above
	}
	note, _ := findOwnNote(footer, membersKey)
	list := new(MemberList)
	if json.Unmarshal([]byte(note), list) != nil || !list.coversGroups(len(footer.RowGroups)) {
		return nil, fmt.Errorf("%w: %s does not fit its rows", errDamaged, membersKey)
	}
	return list, nil
}

func (l *MemberList) coversGroups(count int) bool {
	next := 0
	for _, m := range l.Members {
		if m.FirstGroup != next || m.EndGroup < next {
			return false
		}
		next = m.EndGroup
	}
	return next == count && len(l.Members) > 0
}

// Merger writes one file with the rows of several parts. Each keeps its row groups, so that Part.OpenMember gives it back.
type Merger struct {
	out    io.Writer
	schema *Schema
	list   MemberList
	// writer is nil before the first part, which gives the file its metadata.
	writer *Writer
}

// NewMerger takes a schema as Part.Rewrite does; nil: that of the first part.
func NewMerger(out io.Writer, to *Schema, generation uint64) *Merger {
	return &Merger{out: out, schema: to, list: MemberList{Generation: generation}}
}

// Add copies all rows of a part.
func (m *Merger) Add(ctx context.Context, p *Part, id, firstRecord uint64) error {
	if m.writer == nil {
		m.schema = p.chooseSchema(m.schema)
		m.writer = NewWriter(m.out, m.schema.withMetadataOf(p.schema))
	}
	member := Member{ID: id, FirstRecord: firstRecord, FirstGroup: len(m.writer.footer.RowGroups)}
	if err := p.copyRows(ctx, m.writer, sharding.NewSet(sharding.Run{Count: p.Rows()}), m.schema); err != nil {
		return err
	}
	member.EndGroup = len(m.writer.footer.RowGroups)
	member.OriginalRows, _ = p.originalRows.MarshalBinary() // never fails
	m.list.Members = append(m.list.Members, member)
	return nil
}

// Close writes the footer, after at least one Add. It does not close the output.
func (m *Merger) Close() error {
	note, err := json.Marshal(m.list)
	if err != nil {
		return err
	}
	m.writer.footer.Metadata = append(m.writer.footer.Metadata,
		format.KeyValue{Key: originalRowsKey, Value: mergedMark}, format.KeyValue{Key: membersKey, Value: string(note)})
	return m.writer.Close()
}
