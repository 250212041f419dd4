// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/data/environment"
	"github.com/volley-batch/volley/internal/sys/atomicfile"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// minCachedBytes is the file size from which a cache lookup is faster than
	// hashing.
	minCachedBytes = 1 << 20
	// minCachedAge is how long a file must be unchanged before its digest is
	// cached. With coarse timestamps, a write right after the read could go
	// unnoticed.
	minCachedAge = 2 * time.Second
)

// digestCache stores the digests of a project's large files between runs, so
// that gigabytes of inputs are hashed once.
type digestCache struct {
	file     string
	begun    time.Time
	previous map[string]fileDigest // by name, from earlier runs
	current  map[string]fileDigest // used or computed in this run
	changed  bool
}

type fileDigest struct {
	Size, Modified, Changed int64
	Inode                   uint64
	Digest                  []byte
	// PlaceUse is a marshalled volleyv1.PlaceUse.
	PlaceUse []byte `json:",omitempty"`
}

func openDigestCache(cache, dir string) *digestCache {
	d := &digestCache{begun: time.Now(), previous: map[string]fileDigest{}, current: map[string]fileDigest{}}
	if cache != "" {
		name := sha256.Sum256([]byte(dir))
		d.file = filepath.Join(cache, "files-"+hex.EncodeToString(name[:8])+".json")
		if src, err := os.ReadFile(d.file); err == nil && json.Unmarshal(src, &d.previous) != nil {
			d.previous = map[string]fileDigest{}
		}
	}
	return d
}

func statDigest(info fs.FileInfo) fileDigest {
	inode, changed := environment.FileTimes(info)
	return fileDigest{Size: info.Size(), Modified: info.ModTime().UnixNano(), Changed: changed.UnixNano(), Inode: inode}
}

// get returns the cached digest of a file and merges its PlaceUse into use. It
// returns nil if the file is not cached or has changed.
func (d *digestCache) get(name string, info fs.FileInfo, use *volleyv1.PlaceUse) []byte {
	if info.Size() < minCachedBytes {
		return nil
	}
	k, ok := d.previous[name]
	s := statDigest(info)
	if !ok || k.Size != s.Size || k.Modified != s.Modified || k.Changed != s.Changed || k.Inode != s.Inode || len(k.Digest) != sha256.Size {
		return nil
	}
	if (proto.UnmarshalOptions{Merge: true}).Unmarshal(k.PlaceUse, use) != nil {
		return nil
	}
	d.current[name] = k
	return k.Digest
}

// put caches a digest, unless the file is small or was just changed.
func (d *digestCache) put(name string, info fs.FileInfo, digest []byte, use *volleyv1.PlaceUse) {
	s := statDigest(info)
	if info.Size() < minCachedBytes || d.begun.Sub(time.Unix(0, s.Changed)) < minCachedAge {
		return
	}
	encoded, err := proto.Marshal(use)
	if err != nil {
		return
	}
	s.Digest, s.PlaceUse = digest, encoded
	d.current[name], d.changed = s, true
}

// save writes the cache. It keeps the entries of other jobs of the directory
// whose files still exist.
func (d *digestCache) save(dir string) {
	if d.file == "" || !d.changed {
		return
	}
	for name, k := range d.previous {
		if _, ok := d.current[name]; !ok {
			if _, err := os.Lstat(filepath.Join(dir, name)); err == nil {
				d.current[name] = k
			}
		}
	}
	src, err := json.Marshal(d.current)
	if err == nil && os.MkdirAll(filepath.Dir(d.file), 0o700) == nil {
		_ = atomicfile.WriteNoSync(d.file, src, 0o600) // the next run reads the files again
	}
}

// defaultCacheDir returns the directory for cached digests, or "" if there is
// none.
func defaultCacheDir() string {
	dir, err := os.UserCacheDir()
	if err != nil || strings.TrimSpace(dir) == "" {
		return ""
	}
	return filepath.Join(dir, "volley", "environments")
}
