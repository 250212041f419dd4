// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"bytes"
	"slices"

	"github.com/volley-batch/volley/internal/data/table"
)

// keyCells finds the types of the key's columns in typed CSV. Only the last cell tells whether 0.50 is a number or a
// text, so the scan takes all as text. If that was wrong, the keys are written again.
type keyCells struct {
	types valueType
	// respelled has the columns with a cell that is another key as a number or a boolean.
	respelled []string
}

func (k *keyCells) addCell(f table.Field, delimiter byte) {
	column := k.types.field(0, f.Name)
	if column.Kind == kindText {
		return
	}
	column.addCell(f.Value, delimiter)
	isPlainInteger := isMadeOf(f.Value, decimalDigits)
	if !isPlainInteger && !slices.Contains(k.respelled, f.Name) && !bytes.Equal(keyText(f), keyText(parseCell(f))) {
		k.respelled = append(k.respelled, column.Name)
	}
}

// listMisread returns the columns whose cells the scan should not have taken as text.
func (k *keyCells) listMisread() []string {
	return slices.DeleteFunc(slices.Clone(k.respelled), func(name string) bool {
		kind := k.types.field(0, name).Kind
		return kind == "" || kind == kindText
	})
}

// parseCell returns the value of a cell in a column of numbers or booleans.
func parseCell(f table.Field) table.Field {
	switch cell := bytes.Trim(f.Value, " "); {
	case IsMissingCell(cell):
		return table.Field{Name: f.Name, Kind: table.Null}
	case slices.Contains(boolCells, string(cell)):
		return table.Field{Name: f.Name, Kind: table.Bool, Value: bytes.ToLower(cell)}
	default:
		return table.Field{Name: f.Name, Kind: table.Number, Value: cell}
	}
}

// rewriteKeys reads all records again if keyCells has misread some, and replaces DataSet.keys.
func (s *tableScanner) rewriteKeys() error {
	misread := s.keyCells.listMisread()
	if len(misread) == 0 {
		return nil
	}
	s.beginKeys(nil)
	values := s.newFieldReader(table.View{Columns: s.m.GetKeyColumns()})
	defer values.close()
	var reader PieceReader
	record := uint64(0)
	for _, piece := range s.data.GetIdentities() {
		identities, sizes, err := reader.Read(s.ctx, s.newBuilt(), piece)
		if err != nil {
			return err
		}
		for i, identity := range identities {
			fields, err := values.read(record)
			if err != nil {
				return err
			}
			record++
			parseCells(fields, misread)
			if err := s.recordKeys.addFields(fields, identity, sizes[i]); err != nil {
				return err
			}
		}
		if err := s.ctx.Err(); err != nil {
			return err
		}
	}
	return s.storeKeys()
}

func parseCells(fields []table.Field, columns []string) {
	for i, f := range fields {
		if slices.Contains(columns, f.Name) {
			fields[i] = parseCell(f)
		}
	}
}
