// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// maxScanCacheBytes holds the scans of some 40 million records.
const maxScanCacheBytes = 512 << 20

// scanVersion changes with the encoding of a fileScan, and with table.HashedRecord.
const scanVersion = 1

// scanCache is a folder with the fileScans of objects in S3, so that unchanged ones are not downloaded at each
// submit. Any number of processes may use it. Its errors are ignored: they only cost a download.
type scanCache string

// pathOf returns where the scan of a file is kept. keys is nil for a scan without keys.
func (c scanCache) pathOf(url string, f listedFile, columns []string, keys *keyHasher) string {
	key := fmt.Appendf(nil, "%d %q %q %d %q", scanVersion, url, f.etag, f.size, slices.Sorted(slices.Values(columns)))
	if keys != nil {
		key = fmt.Appendf(key, " %q %s", slices.Sorted(slices.Values(keys.columns)), appendMembers(nil, keys.partitions))
	}
	return filepath.Join(string(c), fmt.Sprintf("%x", sha256.Sum256(key)))
}

// load returns nil if there is no scan at a result of pathOf.
func (c scanCache) load(path string) *fileScan {
	_ = os.Chtimes(path, time.Time{}, time.Now()) // for trim
	return openFileScan(path)
}

func (c scanCache) store(path string, s *fileScan) {
	_ = os.MkdirAll(string(c), 0o700) // CreateTemp fails then
	f, err := os.CreateTemp(string(c), "new-")
	if err != nil {
		return
	}
	defer os.Remove(f.Name())
	_, err = io.Copy(f, s.content())
	if err := errors.Join(err, f.Close()); err == nil {
		_ = os.Rename(f.Name(), path)
	}
}

// scanNameRE matches the names from pathOf, and those that a killed store leaves.
var scanNameRE = lazyregexp.New(`^([0-9a-f]{64}|new-\d+)$`)

// trim removes the scans that were not used for longest, until the rest has at most so many bytes.
func (c scanCache) trim(bytes int64) {
	entries, _ := os.ReadDir(string(c))
	var files []fs.FileInfo
	for _, e := range entries {
		if info, err := e.Info(); err == nil && scanNameRE.MatchString(e.Name()) {
			files = append(files, info)
		}
	}
	slices.SortFunc(files, func(a, b fs.FileInfo) int { return b.ModTime().Compare(a.ModTime()) })
	for _, info := range files {
		bytes -= max(info.Size(), 4096) // a block of the disk
		if bytes < 0 {
			_ = os.Remove(filepath.Join(string(c), info.Name()))
		}
	}
}
