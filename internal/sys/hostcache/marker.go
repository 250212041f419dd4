// SPDX-License-Identifier: Apache-2.0

package hostcache

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/volley-batch/volley/internal/sys/atomicfile"
)

// marker describes an entry as it was built. The time of its file is that of the entry's last use.
type marker struct {
	Files int64 `json:"files"`
	Bytes int64 `json:"bytes"`
	// Stamp is a hash of the names, modes, sizes and modification times.
	Stamp uint64 `json:"stamp"`
}

func markerPath(cacheDir, name string) string {
	return filepath.Join(cacheDir, markersDir, name, "complete")
}

// readMarker returns errNotBuilt if the marker is missing or cut short.
func readMarker(path string) (m marker, usedAt time.Time, _ error) {
	content, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) || err == nil && json.Unmarshal(content, &m) != nil {
		return m, usedAt, errNotBuilt
	}
	if info, err := os.Stat(path); err == nil {
		usedAt = info.ModTime()
	}
	return m, usedAt, err
}

func (m marker) write(path string) error {
	content, _ := json.Marshal(m) // only numbers
	return atomicfile.WriteNoSync(path, content, 0o600)
}

// describeTree leaves out what cannot be read, and the modules that Python compiles by itself.
func describeTree(ctx context.Context, top string) (m marker, _ error) {
	stamp := fnv.New64a()
	err := filepath.WalkDir(top, func(path string, d fs.DirEntry, err error) error {
		switch {
		case d == nil:
			return err
		case d.IsDir() && d.Name() == "__pycache__":
			return fs.SkipDir
		case d.IsDir():
			fmt.Fprintln(stamp, path[len(top):])
		default:
			if info, err := d.Info(); err == nil {
				m.Files, m.Bytes = m.Files+1, m.Bytes+info.Size()
				fmt.Fprintln(stamp, path[len(top):], uint32(info.Mode()), info.Size(), info.ModTime().UnixNano())
			}
		}
		return ctx.Err()
	})
	m.Stamp = stamp.Sum64()
	return m, err
}
