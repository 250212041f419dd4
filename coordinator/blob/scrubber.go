// SPDX-License-Identifier: Apache-2.0

package blob

import (
	"bytes"
	"context"
	"encoding/hex"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/volley-batch/volley/internal/sys/atomicfile"
	"github.com/volley-batch/volley/internal/sys/clock"
)

const (
	// After each scrubSlice of work, a scrubber rests scrubRestFactor times as long as it has worked.
	scrubSlice      = 100 * time.Millisecond
	scrubRestFactor = 19
)

// Scrubber verifies the blobs of a store in the background, in a twentieth of the time of one core and of the disk.
type Scrubber struct {
	Store *Store
	// CursorPath is a file with the last digest that was verified, so that a server that is often restarted gets to all
	// blobs too.
	CursorPath string
}

// RunRound verifies each blob once, beginning after the cursor. It goes on after an error, and returns the first.
func (s Scrubber) RunRound(ctx context.Context) error {
	all, err := s.Store.All()
	if err != nil {
		return fmt.Errorf("verify blobs: %w", err)
	}
	var firstErr error
	sliceBegan := time.Now()
	for _, digest := range s.orderFromCursor(all) {
		if _, err := s.Store.Verify(digest); firstErr == nil {
			firstErr = err
		}
		worked := time.Since(sliceBegan)
		if worked < scrubSlice && ctx.Err() == nil {
			continue
		}
		// Without the cursor, some blobs are only verified once more.
		_ = atomicfile.WriteNoSync(s.CursorPath, hex.AppendEncode(nil, digest), 0o600)
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := clock.Sleep(ctx, scrubRestFactor*worked); err != nil {
			return err
		}
		sliceBegan = time.Now()
	}
	return firstErr
}

// orderFromCursor takes sorted digests, and moves those up to the cursor to the end.
func (s Scrubber) orderFromCursor(digests [][]byte) [][]byte {
	text, _ := os.ReadFile(s.CursorPath) // any beginning will do
	cursor, _ := hex.DecodeString(string(text))
	next, isFound := slices.BinarySearchFunc(digests, cursor, bytes.Compare)
	if isFound {
		next++
	}
	return slices.Concat(digests[next:], digests[:next])
}
