// SPDX-License-Identifier: Apache-2.0

package bundle

import (
	"bytes"
	"encoding/hex"
	"os"
	"path/filepath"

	"github.com/volley-batch/volley/internal/sys/hostcache"
)

// OpenCachedBlobs returns a function that reads a blob which workers have fetched into the cache of a host.
// It holds no entry, and returns nil for a blob that is missing, evicted or changed.
func OpenCachedBlobs(cacheDir string) func(digest []byte) []byte {
	bundles := listExtracted(filepath.Join(cacheDir, hostcache.KindData), "")
	return func(digest []byte) []byte {
		for _, b := range bundles {
			if content, _ := b.ReadBlob(b.dir, digest); content != nil {
				return content
			}
		}
		path := filepath.Join(cacheDir, hostcache.KindFiles, hex.EncodeToString(digest)+"-444") // a chunk of a map
		if info, err := os.Stat(path); err != nil || info.Size() > MaxChunkBytes {
			return nil
		}
		if content, _ := os.ReadFile(path); bytes.Equal(digestOf(content), digest) {
			return content
		}
		return nil
	}
}
