// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestStatQueueKeepsTheOrder(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	var files []FoundFile
	for size := range 7 {
		path := filepath.Join(dir, fmt.Sprint(size))
		if err := os.WriteFile(path, make([]byte, size), 0o600); err != nil {
			t.Fatal(err)
		}
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, FoundFile{path, int64(size), info.ModTime().UnixNano()})
	}
	var queue statQueue // for all counts, since finish empties it
	for _, count := range []int{0, 1, statBatchFiles - 1, statBatchFiles, (maxStatBatches + 2) * statBatchFiles} {
		want := []FoundFile{{Path: "found before"}}
		for i := range count {
			want = append(want, files[i%len(files)])
			queue.add(t.Context(), files[i%len(files)].Path)
		}
		queue.add(t.Context(), dir) // no file
		got, err := queue.finish(t.Context(), []FoundFile{want[0]})
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%d files: got %d and %v, or they differ", count, len(got)-1, err)
		}
	}
}

func TestStatQueueReportsTheFirstError(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	var queue statQueue
	for i := range 3 * statBatchFiles {
		queue.add(t.Context(), filepath.Join(dir, fmt.Sprint(i)))
	}
	_, err := queue.finish(t.Context(), nil)
	if missing, ok := errors.AsType[*fs.PathError](err); !ok || missing.Path != filepath.Join(dir, "0") {
		t.Errorf("got %v, want the error of the first file", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	queue.add(ctx, dir)
	if _, err := queue.finish(ctx, nil); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v after the context has ended", err)
	}
}
