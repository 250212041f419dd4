// SPDX-License-Identifier: Apache-2.0

package blob

import (
	"bytes"
	"context"
	"errors"
	"path/filepath"
	"slices"
	"testing"
)

// TestScrubberGoesOnWhereItStopped: a server that stops after one blob each time still gets to all.
func TestScrubberGoesOnWhereItStopped(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	cursor := filepath.Join(t.TempDir(), "cursor")
	contents := makeContents("file", 3)
	slices.SortFunc(contents, func(a, b []byte) int { return bytes.Compare(digestOf(a), digestOf(b)) })
	storeBatch(t, openStore(t, dir), contents...)
	damageContent(t, dir, contents[2])
	stopped, stop := context.WithCancel(t.Context())
	stop()
	for round := range contents {
		s := openStore(t, dir)
		if has, err := s.Has(digestOf(contents[2])); !has || err != nil {
			t.Fatalf("before round %d, the last blob is missing: %v", round, err)
		}
		if err := (Scrubber{Store: s, CursorPath: cursor}).RunRound(stopped); !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
	}
	wantBlobs(t, openStore(t, dir), contents[:2]...)

	// A whole round also has the blobs before the cursor.
	damageContent(t, dir, contents[0])
	must(t, Scrubber{Store: openStore(t, dir), CursorPath: cursor}.RunRound(t.Context()))
	wantBlobs(t, openStore(t, dir), contents[1])
}
