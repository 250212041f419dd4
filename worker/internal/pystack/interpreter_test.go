// SPDX-License-Identifier: Apache-2.0

package pystack

import (
	"bytes"
	"testing"
	"unicode/utf8"
)

// FuzzInterpreter reads memory that is no interpreter's, such as chains of pointers that form a circle.
func FuzzInterpreter(f *testing.F) {
	f.Add(bytes.Repeat([]byte{8, 0, 0, 0, 0, 0, 0, 0}, 64))
	f.Add(bytes.Repeat([]byte{0xff}, 512))
	f.Fuzz(func(t *testing.T, data []byte) {
		for minor := range layouts {
			findLineOffset(minor, data, len(data))
			python := interpreter{mem: &memory{file: bytes.NewReader(data)}, minor: minor, codeType: 8}
			if text := python.readString(0); !utf8.ValidString(text) {
				t.Errorf("3.%d: %q cannot be sent", minor, text)
			}
			if threads, _ := python.readThreads(); len(threads) > maxThreads {
				t.Errorf("3.%d: %d threads", minor, len(threads))
			}
		}
	})
}
