// SPDX-License-Identifier: Apache-2.0

package metricfiles

import (
	"encoding/binary"
	"hash/crc32"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
)

// wandbRecord takes pairs of a key, which is nested at its dots, and a JSON value.
func wandbRecord(kind protowire.Number, pairs ...string) string {
	appendField := func(to []byte, number protowire.Number, value []byte) []byte {
		return protowire.AppendBytes(protowire.AppendTag(to, number, protowire.BytesType), value)
	}
	var row []byte
	for pair := range slices.Chunk(pairs, 2) {
		item := appendField(nil, itemJSON, []byte(pair[1]))
		for key := range strings.SplitSeq(pair[0], ".") {
			item = appendField(item, itemNestedKey, []byte(key))
		}
		row = appendField(row, rowItem, item)
	}
	return string(appendField(nil, kind, row))
}

func wandbLog(records ...string) string {
	log := []byte(":W&B\xe1\xbe\x00")
	for _, record := range records {
		// The types of a fragment that ends its record, and of one that does not.
		for kinds := "\x01\x02"; record != ""; kinds = "\x04\x03" {
			for wandbBlockBytes-len(log)%wandbBlockBytes < fragmentHeadBytes {
				log = append(log, 0)
			}
			size := min(len(record), wandbBlockBytes-len(log)%wandbBlockBytes-fragmentHeadBytes)
			fragment := append([]byte{kinds[min(len(record)-size, 1)]}, record[:size]...)
			log = binary.LittleEndian.AppendUint32(log, crc32.ChecksumIEEE(fragment))
			log, record = append(binary.LittleEndian.AppendUint16(log, uint16(size)), fragment...), record[size:]
		}
	}
	return string(log)
}

func TestWandbRunFile(t *testing.T) {
	t.Parallel()
	log := wandbLog(
		strings.Repeat("x", wandbBlockBytes-wandbHeadBytes-fragmentHeadBytes-3), // padding follows
		wandbRecord(recordSummary, "_step", "50", "loss", `{"min": 3}`, "val.acc", "7"),
		wandbRecord(recordHistory, "_step", "50", "loss", "3", "val.acc", "7", "first", "1"),
		wandbRecord(recordHistory, "image", strings.Repeat("x", 2*wandbBlockBytes), "loss", "NaN"),
		wandbRecord(recordHistory, "loss", "1", "val", `{"acc": 8}`),
		wandbRecord(recordSummary, "best", "9"),
	)
	for _, tt := range []struct{ content, metric, want string }{
		{log, "loss", "1=3 2=NaN 3=1"},
		{log, "val.acc", "1=7 2=8"},
		{log, "loss.min", "1=3"},
		{log, "best", "1=9"},
		{log[:2*wandbBlockBytes+99], "loss", "1=3"},
		{strings.Replace(log, "first", "First", 1), "loss", "1=1"},
	} {
		d := newTestDir(t, t.TempDir())
		r := NewReader(tt.metric, d.Folder)
		d.write("wandb/offline-run-1/run-1.wandb:" + tt.content)
		d.write(`wandb/offline-run-1/files/wandb-summary.json:{"_step": 99, "loss": 1}`)
		r.Finish(time.Now(), true)
		if curveText(r) != tt.want {
			t.Errorf("%s in %d bytes is %s, want %s", tt.metric, len(tt.content), curveText(r), tt.want)
		}
	}
}

func FuzzWandb(f *testing.F) {
	frame := func(data string) string { return wandbLog(data) + data }
	fuzzFormat(f, "run-1.wandb", frame, wandbRecord(recordHistory, "val/loss", "1"), wandbRecord(recordSummary, "val/loss", `{"min": NaN}`))
}
