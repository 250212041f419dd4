// SPDX-License-Identifier: Apache-2.0

package blob

import (
	"bytes"
	"errors"
	"io"
	"sync"
	"testing"
)

func TestCallersWhoArriveDuringACommitShareTheNext(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := openStore(t, dir)
	contents := makeContents("output", 5)
	var added, returned sync.WaitGroup
	added.Add(len(contents) + 1)
	put := func(content []byte, size int, want error) {
		returned.Go(func() {
			err := s.PutShared(func(b *Batch) error {
				defer added.Done()
				_, err := b.AddUnknown(int64(size), bytes.NewReader(content))
				return err
			})
			if has, _ := s.Has(digestOf(content)); !errors.Is(err, want) || has != (want == nil) {
				t.Errorf("%s: got %v, want %v; stored: %t", content, err, want, has)
			}
		})
	}
	s.shared.commitMu.Lock()
	for _, content := range contents {
		put(content, len(content), nil)
	}
	put([]byte("cut off"), 100, io.ErrUnexpectedEOF)
	added.Wait()
	s.shared.commitMu.Unlock()
	returned.Wait()
	if files := readFiles(t, dir); len(files) != 1 {
		t.Errorf("%d files, want one pack", len(files))
	}
	wantBlobs(t, openStore(t, dir), contents...)
}
