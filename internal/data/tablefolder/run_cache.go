// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/gob"
	"fmt"
	"maps"
	"path"
	"slices"
	"sync"

	"github.com/volley-batch/volley/internal/data/destination"
)

const (
	// bundleName is a file among the runs, with copies of small run files and pieces. Older programs ignore it.
	bundleName = "bundle"
	// A larger file costs more for its bytes than for its request.
	maxSmallFileBytes = 256 << 10
	maxBundleBytes    = 64 << 20
	// maxUnbundled is how many small files a run may have to read one by one.
	maxUnbundled = 5
	// maxCachedPieceBytes bounds all pieces in memory. Those of a source that is planned by unit are many and small.
	maxCachedPieceBytes = maxBundleBytes
)

// RunCache has the run files and the small pieces of identities that were read, so that each is read once. A run file
// counts only with the version that a new listing shows, and a piece with its digest, so nothing here is ever stale.
// The zero value is empty. It may serve several tables, and is safe for concurrent use.
type RunCache struct {
	mu sync.Mutex
	// files are by path. bundles are by table, and have the last one that was read.
	files   map[string]cachedFile
	bundles map[string]bundleContents
	// pieceBytes is the size of the pieces among files.
	pieceBytes int
}

type cachedFile struct {
	// Version is that of destination.Entry. A piece has pieceVersion.
	Version string
	Content []byte
}

// pieceVersion is for files that are named by their content.
const pieceVersion = "piece"

// bundleContents has the version of a bundle, and those of its files by path. The zero value stands for none.
type bundleContents struct {
	version string
	files   map[string]string
}

// listedFile is a run file, a piece or a file list.
type listedFile struct {
	path, version string
	size          int64
}

func (f listedFile) mayBeBundled() bool { return f.version != "" && f.size <= maxSmallFileBytes }

// isWorthKeeping is false for a damaged piece, which a job may mend.
func (f listedFile) isWorthKeeping(content []byte) bool {
	if f.version != pieceVersion {
		return true
	}
	return f.size <= maxSmallFileBytes && path.Base(f.path) == fmt.Sprintf("%x.ids", sha256.Sum256(content))
}

func bundlePath(to string) string { return destination.Join(to, runFolder+"/"+bundleName) }

// read returns content that the caller must not change.
func (c *RunCache) read(ctx context.Context, f listedFile) ([]byte, error) {
	c.mu.Lock()
	cached := c.files[f.path]
	c.mu.Unlock()
	if f.version != "" && cached.Version == f.version {
		return cached.Content, nil
	}
	content, err := readFile(ctx, f.path)
	if err == nil && f.isWorthKeeping(content) {
		c.put(f.path, cachedFile{f.version, content})
	}
	return content, err
}

func (c *RunCache) put(path string, f cachedFile) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.files == nil {
		c.files = map[string]cachedFile{}
	}
	if _, isKnown := c.files[path]; f.Version == pieceVersion && !isKnown {
		if c.pieceBytes+len(f.Content) > maxCachedPieceBytes {
			return
		}
		c.pieceBytes += len(f.Content)
	}
	c.files[path] = f
}

func (c *RunCache) bundleOf(to string) bundleContents {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.bundles[to]
}

func (c *RunCache) setBundle(to string, b bundleContents) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.bundles == nil {
		c.bundles = map[string]bundleContents{}
	}
	c.bundles[to] = b
}

// readBundle returns the files by name. A bundle that is damaged or cannot be read has none.
func readBundle(ctx context.Context, where string) (byName map[string]cachedFile) {
	content, _ := readFile(ctx, where)
	if gob.NewDecoder(bytes.NewReader(decompress(content))).Decode(&byName) != nil {
		return nil
	}
	return byName
}

// loadBundle takes a listing of the runs' folder.
func (c *RunCache) loadBundle(ctx context.Context, to string, entries []destination.Entry) {
	i := slices.IndexFunc(entries, func(e destination.Entry) bool { return e.Name == bundleName })
	if i < 0 {
		c.setBundle(to, bundleContents{})
		return
	}
	if version := entries[i].Version; version != "" && version == c.bundleOf(to).version {
		return
	}
	b := bundleContents{version: entries[i].Version, files: map[string]string{}}
	for name, f := range readBundle(ctx, bundlePath(to)) {
		folder := runFolder
		if f.Version == pieceVersion {
			folder = identityFolder
		}
		where := destination.Join(to, folder+"/"+name)
		b.files[where] = f.Version
		c.put(where, f)
	}
	c.setBundle(to, b)
}

// updateBundle makes the bundle have the small ones among some files, unless it lacks only a few and has no others.
// The runs were read.
func (c *RunCache) updateBundle(ctx context.Context, to string, files []listedFile, checkTurn func(context.Context) error) error {
	files = chooseBundled(files)
	surplus := maps.Clone(c.bundleOf(to).files)
	unbundled := 0
	for _, f := range files {
		if surplus[f.path] != f.version {
			unbundled++
		}
		delete(surplus, f.path)
	}
	if unbundled <= maxUnbundled && len(surplus) == 0 {
		return nil
	}
	if len(files) > maxUnbundled {
		return c.writeBundle(ctx, bundlePath(to), files, checkTurn)
	}
	if err := checkTurn(ctx); err != nil {
		return err
	}
	return destination.Remove(ctx, bundlePath(to))
}

// chooseBundled prefers the first files.
func chooseBundled(files []listedFile) (chosen []listedFile) {
	total := int64(0)
	for _, f := range files {
		if f.mayBeBundled() && total+f.size <= maxBundleBytes {
			total += f.size
			chosen = append(chosen, f)
		}
	}
	return chosen
}

func (c *RunCache) writeBundle(ctx context.Context, where string, files []listedFile, checkTurn func(context.Context) error) error {
	var mu sync.Mutex
	byName := map[string]cachedFile{}
	if err := inParallel(ctx, files, func(f listedFile) error {
		content, err := c.read(ctx, f)
		if err != nil || !f.isWorthKeeping(content) {
			return ignoreMissing(err)
		}
		mu.Lock()
		defer mu.Unlock()
		byName[path.Base(f.path)] = cachedFile{f.version, content}
		return nil
	}); err != nil {
		return err
	}
	var content bytes.Buffer
	if err := gob.NewEncoder(&content).Encode(byName); err != nil {
		return err
	}
	if err := checkTurn(ctx); err != nil {
		return err
	}
	return writeFile(ctx, where, compress(content.Bytes()))
}
