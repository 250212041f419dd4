// SPDX-License-Identifier: Apache-2.0

package metricfiles

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"math"
	"strings"
)

// The run-ID.wandb of Weights & Biases is a head and then a log as LevelDB has it: records, cut into fragments that cross
// no end of a block. A fragment is a checksum, its length in 2 bytes, its type, and its data.
const (
	wandbHeadBytes    = 7
	wandbBlockBytes   = 32 << 10
	fragmentHeadBytes = checksumBytes + 3

	wholeFragment, firstFragment, lastFragment = 1, 2, 4
)

// Field numbers in W&B's Record, in its HistoryRecord and SummaryRecord, and in the items of both.
const (
	recordHistory, recordSummary     = 2, 3
	rowItem                          = 1
	itemKey, itemNestedKey, itemJSON = 1, 2, 16
)

// wandbDecoder reads what a program has given to wandb.log and wandb.summary. The values of each metric are
// numbered from 1, as W&B's sweeps count them.
type wandbDecoder struct {
	// offset is the number of used bytes, and next is where the next fragment may begin.
	offset, next int64
	// record has the fragments so far; nil: it is damaged or too large for numbers, and is skipped.
	record []byte
}

func (d *wandbDecoder) decode(data []byte, _ bool, to *curves) (used int) {
	for {
		skipped := min(max(d.next, wandbHeadBytes)-d.offset, int64(len(data)-used))
		used, d.offset = used+int(skipped), d.offset+skipped
		rest, room := data[used:], wandbBlockBytes-d.offset%wandbBlockBytes
		if len(rest) < fragmentHeadBytes {
			return used
		}
		switch size := fragmentHeadBytes + int64(binary.LittleEndian.Uint16(rest[checksumBytes:])); {
		case room < fragmentHeadBytes: // padding
			d.next = d.offset + room
		case size <= room && size > int64(len(rest)):
			return used
		case size > room || crc32.ChecksumIEEE(rest[fragmentHeadBytes-1:size]) != binary.LittleEndian.Uint32(rest):
			to.isDamaged, d.record, d.next = true, nil, d.offset+room
		default:
			d.addFragment(rest[fragmentHeadBytes-1], rest[fragmentHeadBytes:size], to)
			d.next = d.offset + size
		}
	}
}

func (d *wandbDecoder) addFragment(kind byte, data []byte, to *curves) {
	switch {
	case kind == wholeFragment, kind == firstFragment:
		d.record = bytes.Clone(data)
	case d.record != nil && len(d.record) < chunkBytes:
		d.record = append(d.record, data...)
	default:
		d.record = nil
	}
	if kind == wholeFragment || kind == lastFragment {
		decodeWandbRecord(d.record, to)
		d.record = nil
	}
}

func decodeWandbRecord(record []byte, to *curves) {
	row, summary := wandbItems(fieldOf(record, recordHistory)), wandbItems(fieldOf(record, recordSummary))
	// A summary with a step repeats a row of the history, except for what define_metric adds, such as loss.min.
	for name, value := range summary {
		object, _ := value.(map[string]any)
		if summary["_step"] == nil || object["min"] != nil || object["max"] != nil || object["mean"] != nil {
			row[name] = value
		}
	}
	for _, c := range appendCells(nil, "", row, maxJSONDepth) {
		if c.isNumber && (!strings.HasPrefix(c.name, "_") || c.name == to.main) {
			to.addValue(curveKey{name: strings.TrimPrefix(c.name, "metrics.")}, math.NaN(), c.number)
		}
	}
}

// wandbItems returns the values of a HistoryRecord or a SummaryRecord. Nested keys are joined with dots.
func wandbItems(message []byte) map[string]any {
	values := map[string]any{}
	for number, item := range fieldsOf(message) {
		var keys []string
		for field, key := range fieldsOf(item) {
			if field == itemKey || field == itemNestedKey {
				keys = append(keys, string(key))
			}
		}
		var value any
		if err := unmarshalPythonJSON(fieldOf(item, itemJSON), &value); err == nil && number == rowItem {
			values[strings.Join(keys, ".")] = value
		}
	}
	return values
}
