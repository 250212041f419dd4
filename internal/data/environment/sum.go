// SPDX-License-Identifier: Apache-2.0

package environment

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/sys/atomicfile"
	"github.com/volley-batch/volley/internal/sys/filewriters"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// Summary describes an environment in a job's spec.
type Summary struct {
	// Digest and Size are those of the archive, if Pack has made one of these files. Otherwise they are zero.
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

// Cache says where summaries are kept.
type Cache struct {
	// Dir need not exist. Empty: nothing is cached.
	Dir string
	// Reread computes a summary although it is cached, and replaces that.
	Reread bool
}

// Sum computes the summary of the environment in dir, or reads it from the cache.
func Sum(ctx context.Context, root, dir string, cache Cache, l *Listing) (*Summary, error) {
	file := summaryFile(root, dir, cache.Dir, l)
	cached := readSummary(file, l)
	if cached != nil && !cache.Reread {
		return cached, nil
	}
	begun := time.Now()
	hasWriter := false
	identity, err := l.identify(ctx, root, dir, func(e entry) {
		if !hasWriter && e.info.Size() > 0 { // an empty one, such as a lock, cannot change without its size
			hasWriter = filewriters.ExistAt(filepath.Join(l.dir, e.rel))
		}
	})
	if err != nil {
		return nil, err
	}
	if cached != nil {
		if bytes.Equal(cached.Identity, identity) && !hasWriter {
			return cached, nil // which spares packing it again
		}
		_ = os.Remove(file) // there may be nothing to replace it
	}
	s := &Summary{Identity: identity}
	if !hasWriter {
		writeSummary(file, l, begun, s)
	}
	return s, nil
}

// identify returns Summary.Identity. Changing its encoding runs all tasks of all users again.
func (l *Listing) identify(ctx context.Context, root, dir string, beforeRead func(entry)) ([]byte, error) {
	identity := sha256.New()
	recorded := readRecordedDigests(l)
	buf := make([]byte, copyBufferBytes)
	for _, e := range l.entries {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if isBytecode(e.rel) {
			continue
		}
		h, err := l.header(dir, e)
		if err != nil {
			return nil, err
		}
		note := func(kind, value string) { fmt.Fprintf(identity, "%s %q %o %q\n", kind, h.Name, h.Mode&0o111, value) }
		switch digest := recorded.find(e); {
		case h.Typeflag == tar.TypeDir:
			note("directory", "")
		case h.Typeflag == tar.TypeSymlink:
			note("link", h.Linkname)
		case filepath.Base(e.rel) == "pyvenv.cfg": // it records where and by whom the environment was made
		case digest != nil && rewriter(root, dir, e.rel, e.info) == nil:
			note("file", string(digest))
		default:
			beforeRead(e)
			sum := sha256.New()
			if err := l.copyFile(sum, buf, root, dir, e, func(int64) error { return nil }); err != nil {
				return nil, fmt.Errorf("read %s: %w", filepath.Join(l.dir, e.rel), err)
			}
			note("file", string(sum.Sum(nil)))
		}
	}
	return identity.Sum(nil), nil
}

// DefaultCacheDir returns the user's directory for the cache of Sum and Pack, or "" if there is none.
func DefaultCacheDir() string {
	dir, err := os.UserCacheDir()
	if err != nil || strings.TrimSpace(dir) == "" {
		return ""
	}
	return filepath.Join(dir, "volley", "environments")
}

// summaryFile returns where the cache has a summary; empty: there is no cache.
func summaryFile(root, dir, cache string, l *Listing) string {
	if cache == "" {
		return ""
	}
	key := root + "\x00" + dir
	if dir != l.dir {
		key += "\x00" + l.dir
	}
	place := sha256.Sum256([]byte(key))
	return filepath.Join(cache, hex.EncodeToString(place[:8])+".json")
}

// readSummary returns nil unless the file has the summary of the listed files.
func readSummary(file string, l *Listing) *Summary {
	var r cacheEntry
	src, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(src, &r)
	}
	if err != nil {
		return nil
	}
	if r.Version != packVersion || !bytes.Equal(r.Mark, l.Fingerprint[:]) || len(r.Identity) != sha256.Size {
		return nil
	}
	if len(r.Digest) != sha256.Size {
		return &Summary{Identity: r.Identity}
	}
	return &Summary{Digest: r.Digest, Size: r.Size, Identity: r.Identity}
}

// writeSummary caches a summary of files that were read after begun.
func writeSummary(file string, l *Listing, begun time.Time, s *Summary) {
	if file == "" || begun.Sub(l.newest) <= minCachedAge {
		return
	}
	src, err := json.Marshal(cacheEntry{packVersion, l.Fingerprint[:], s.Identity, s.Digest, s.Size})
	if err == nil {
		err = os.MkdirAll(filepath.Dir(file), 0o700)
	}
	if err == nil {
		_ = atomicfile.WriteNoSync(file, src, 0o600) // the next call computes it again
	}
}

// originLine matches where the activate script of venv, virtualenv or uv names its environment.
var originLine = lazyregexp.New(`(?m)^\s*(?:export )?VIRTUAL_ENV=['"]?(/[^\n]*?)['"]?$`)

// IdentityBeforeMove returns the Summary.Identity that a virtual environment has where it was made, or nil if
// it is still there. Its files go on naming that place, so only there does Sum rewrite them.
func IdentityBeforeMove(ctx context.Context, root string, cache Cache, l *Listing) ([]byte, error) {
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
