// SPDX-License-Identifier: Apache-2.0

package table

import (
	"fmt"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// durationUnits are in the order of Arrow's enum TimeUnit.
var durationUnits = []string{"seconds", "milliseconds", "microseconds", "nanoseconds"}

// warnOfDurations names the columns of the view that hold durations, with their units. Parquet has no such type, so
// Arrow and Polars store integers. The values stay integers, because programs and reused results depend on them.
func warnOfDurations(p *parquetReader) []*volleyv1.Finding {
	defer func() { _ = recover() }() // the rows can be read although Arrow's schema is damaged
	signatures := arrowSignatures(p.arrowSchema)
	var found []string
	for i, column := range p.stored {
		for number, unit := range durationUnits {
			if strings.Contains(signatures[i], durationSignature(int32(number))) && slices.Contains(p.root.children, column) {
				found = append(found, fmt.Sprintf("%s (%s)", clip(column.name), unit))
			}
		}
	}
	if found == nil {
		return nil
	}
	return []*volleyv1.Finding{finding.ColumnTypeLost.NewWithRemedy(p.src.Name,
		"JSON records and placeholders have plain integers for the durations in "+strings.Join(found[:min(len(found), 5)], ", "),
		"let the program read them in that unit, or store the column as a number of seconds or as text")}
}

func durationSignature(unit int32) string { return fmt.Sprint(" duration ", unit) }
