// SPDX-License-Identifier: Apache-2.0

package taskusage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"

	"github.com/volley-batch/volley/internal/sys/atomicfile"
)

// FileName changes with the layout of seriesHeader and sample.
const FileName = "usage.v1"

// seriesHeader stands before the samples of each attempt in the file.
type seriesHeader struct {
	Key                           Key
	Measurements                  uint32
	Generation, Halvings, Samples uint8
}

func writeGenerations(path string, generations ...map[Key]*series) error {
	var b bytes.Buffer
	for n, generation := range generations {
		for key, s := range generation {
			h := seriesHeader{key, uint32(s.measurements), uint8(n), uint8(s.halvings), uint8(len(s.samples))}
			if err := errors.Join(binary.Write(&b, binary.LittleEndian, h), binary.Write(&b, binary.LittleEndian, s.samples)); err != nil {
				return err
			}
		}
	}
	return atomicfile.Write(path, b.Bytes(), 0o600)
}

// readGenerations returns as much as is readable.
func readGenerations(path string) (newer, older map[Key]*series) {
	content, _ := os.ReadFile(path) // without it there are fewer charts
	generations := [2]map[Key]*series{{}, {}}
	for from := bytes.NewReader(content); ; {
		var h seriesHeader
		if err := binary.Read(from, binary.LittleEndian, &h); err != nil || h.Generation > 1 || h.Halvings > 30 || h.Samples == 0 || h.Samples > maxSamples {
			break
		}
		s := &series{make([]sample, h.Samples), int(h.Measurements), int(h.Halvings)}
		if err := binary.Read(from, binary.LittleEndian, s.samples); err == nil {
			generations[h.Generation][h.Key] = s
		}
	}
	return generations[0], generations[1]
}
