// SPDX-License-Identifier: Apache-2.0

package jobresults

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/data/rows"
)

// letterBlobs is a folder of blobs that have a row for each letter of their digest.
type letterBlobs string

func letterRows(letters string) (b []byte) {
	for _, letter := range []byte(letters) {
		b = rows.Append(b, rows.Entry{Text: []byte{letter}})
	}
	return b
}

func (dir letterBlobs) Open(_ context.Context, digest []byte) (*os.File, error) {
	path := filepath.Join(string(dir), string(digest))
	if err := os.WriteFile(path, letterRows(string(digest)), 0o600); err != nil {
		return nil, err
	}
	return os.Open(path)
}

func TestRowCursorWhileRowsMoveToBlobs(t *testing.T) {
	t.Parallel()
	var cursor RowCursor
	for _, step := range []struct {
		chunks []state.RowChunk
		want   string
	}{
		{[]state.RowChunk{{Held: letterRows("abc")}}, "abc"},
		{[]state.RowChunk{{Digest: "a"}, {Digest: "b"}, {Held: letterRows("cd")}}, "d"},
		{[]state.RowChunk{{Digest: "a"}, {Digest: "b"}, {Digest: "cde"}}, "e"},
		{[]state.RowChunk{{Digest: "a"}, {Digest: "b"}, {Digest: "cde"}, {Digest: "f"}, {Held: letterRows("g")}}, "fg"},
	} {
		var got []byte
		err := cursor.EachNewRow(t.Context(), letterBlobs(t.TempDir()), step.chunks, func(e rows.Entry) error {
			got = append(got, e.Text...)
			return nil
		})
		if err != nil || string(got) != step.want {
			t.Fatalf("%q, %v; want %q", got, err, step.want)
		}
	}
}
