// SPDX-License-Identifier: Apache-2.0

package environment

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/volley-batch/volley/internal/sys/atomicfile"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// Summary describes an environment in a job's spec.
type Summary struct {
	// Digest and Size are those of the archive.
	Digest []byte
	Size   int64
	// Identity stands for the environment in the job's identity.
	Identity []byte
}

// minCachedAge is how old the newest file must be for a summary to be cached.
// With coarse timestamps, a write right after the read could go unnoticed.
const minCachedAge = 2 * time.Second

// cacheEntry is the JSON of a cache file.
type cacheEntry struct {
	Version  int
	Mark     []byte
	Identity []byte
	Digest   []byte
	Size     int64
}

// packVersion changes when the same files give another archive.
const packVersion = 1

// Sum computes the summary of the environment in dir, or reads it from the
// directory cache, which need not exist. An empty cache disables caching.
func Sum(ctx context.Context, root, dir, cache string, l *Listing) (*Summary, error) {
	key := root + "\x00" + dir
	if dir != l.dir {
		key += "\x00" + l.dir
	}
	place := sha256.Sum256([]byte(key))
	file := filepath.Join(cache, hex.EncodeToString(place[:8])+".json")
	if cache != "" {
		var r cacheEntry
		if src, err := os.ReadFile(file); err == nil && json.Unmarshal(src, &r) == nil && r.Version == packVersion && bytes.Equal(r.Mark, l.Fingerprint[:]) && len(r.Digest) == sha256.Size {
			return &Summary{Digest: r.Digest, Size: r.Size, Identity: r.Identity}, nil
		}
	}
	begun := time.Now()
	archive, identity := &countingWriter{Writer: sha256.New()}, sha256.New()
	if err := l.pack(ctx, root, dir, archive, identity); err != nil {
		return nil, err
	}
	s := &Summary{Digest: archive.Writer.(interface{ Sum([]byte) []byte }).Sum(nil), Size: archive.n, Identity: identity.Sum(nil)}
	if cache != "" && begun.Sub(l.newest) > minCachedAge {
		src, err := json.Marshal(cacheEntry{packVersion, l.Fingerprint[:], s.Identity, s.Digest, s.Size})
		if err == nil && os.MkdirAll(cache, 0o700) == nil {
			_ = atomicfile.WriteNoSync(file, src, 0o600) // the next call computes it again
		}
	}
	return s, nil
}

// originLine matches where the activate script of venv, virtualenv or uv names its environment.
var originLine = lazyregexp.New(`(?m)^\s*(?:export )?VIRTUAL_ENV=['"]?(/[^\n]*?)['"]?$`)

// IdentityBeforeMove returns the Summary.Identity that a virtual environment has where it was made, or nil if
// it is still there. Its files go on naming that place, so only there does Sum rewrite them.
func IdentityBeforeMove(ctx context.Context, root, cache string, l *Listing) ([]byte, error) {
	line := originLine.FindStringSubmatch(readSmall(filepath.Join(l.dir, "bin", "activate")))
	if line == nil || line[1] == l.dir {
		return nil, nil
	}
	toRoot, err := filepath.Rel(l.dir, root)
	if err != nil {
		return nil, err
	}
	s, err := Sum(ctx, filepath.Join(line[1], toRoot), line[1], cache, l)
	if err != nil {
		return nil, err
	}
	return s.Identity, nil
}

type countingWriter struct {
	io.Writer
	n int64
}

func (c *countingWriter) Write(b []byte) (int, error) {
	c.n += int64(len(b))
	return c.Writer.Write(b)
}

func readSmall(path string) string {
	if info, err := os.Stat(path); err != nil || info.Size() > maxRewritten {
		return ""
	}
	src, err := os.ReadFile(path)
	if err != nil {
		return ""
	}
	return string(src)
}
