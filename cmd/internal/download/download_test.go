// SPDX-License-Identifier: Apache-2.0

package download

import (
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestCopyPrefersTheLocalStore(t *testing.T) {
	t.Parallel()
	const content = "weights"
	digest := sha256.Sum256([]byte(content))
	sound := func(w io.Writer, _ []byte) error {
		_, err := io.WriteString(w, content)
		return err
	}
	damaged := func(w io.Writer, _ []byte) error {
		_, _ = io.WriteString(w, "wEights")
		return errors.New("its content is damaged")
	}
	for name, c := range map[string]struct {
		before        string // empty: there is no file
		local, remote func(io.Writer, []byte) error
		want          string
		wantWritten   int64
	}{
		"from the store":                  {"", sound, damaged, content, 1},
		"through the API":                 {"", nil, sound, content, 1},
		"the coordinator has a sound one": {"", damaged, sound, content, 1},
		"damage is not delivered":         {"old", damaged, damaged, "old", 0},
		"an equal file stays":             {content, sound, damaged, content, 0},
		"also beside a damaged blob":      {content, damaged, damaged, content, 0},
		"an edit of the same size":        {"wEights", sound, damaged, content, 1},
		"a file with the blob's damage":   {"wEights", damaged, sound, content, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			path := filepath.Join(t.TempDir(), "model")
			if c.before != "" {
				if err := os.WriteFile(path, []byte(c.before), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			source := Source{CopyLocal: c.local, ReadOutput: func(_ context.Context, _ string, digest []byte, w io.Writer) error { return c.remote(w, digest) }}
			file := &volleyv1.OutputFile{Size: int64(len(content)), Digest: digest[:], Destination: path}
			totals, err := Copy(t.Context(), source, []*volleyv1.OutputFile{file}, func(int64, int64) {})
			if (err == nil) != (c.want == content) {
				t.Errorf("error: %v", err)
			}
			if got, _ := os.ReadFile(path); string(got) != c.want {
				t.Errorf("the file has %q, want %q", got, c.want)
			}
			if want := (Totals{Files: c.wantWritten, Bytes: c.wantWritten * file.GetSize()}); totals != want {
				t.Errorf("got %+v, want %+v", totals, want)
			}
		})
	}
}
