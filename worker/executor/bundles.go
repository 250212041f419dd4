// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/data/bundle"
	"github.com/volley-batch/volley/internal/job/nodefacts"
	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/sys/hostcache"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/stage"
)

const (
	// bundleKind is the kind of the extracted bundles in the cache.
	bundleKind = hostcache.KindData
	// partialSuffix ends the key of one that is not complete. It stays after a failure, for the next try.
	partialSuffix = ".part"
)

// bundleFetcher gets the large data of one job to this node. It is a dataset.BundleBlobs.
type bundleFetcher struct {
	stagedBlobs
	preparer *preparer
	job      *Job
	prep     *Prepared
}

func newBundleFetcher(p *preparer, j *Job, prep *Prepared) bundleFetcher {
	return bundleFetcher{stagedBlobs{p.stage}, p, j, prep}
}

// placeInputs returns the inputs with the paths at which this node has them. Those that it uses in place lose their bundle.
func (f bundleFetcher) placeInputs(ctx context.Context, inputs []*volleyv1.Input) ([]*volleyv1.Input, error) {
	spec := f.job.Spec
	var writtenAfter time.Time
	if at := spec.GetProvenance().GetWatchedAt(); at > 0 && (len(spec.GetDependsOn()) > 0 || spec.GetStepOf() != nil) {
		writtenAfter = time.UnixMilli(at)
	}
	for n, b := range spec.GetBundles() {
		x, err := bundle.LoadIndex(ctx, b, f.ReadBundleBlob)
		if err != nil {
			return nil, err
		}
		dir := x.Root
		usesOwn := slices.ContainsFunc(inputs, func(in *volleyv1.Input) bool { return int(in.GetBundle()) == n+1 && nodefacts.UsesOwnFolder(in) })
		isInPlace := usesOwn
		f.prep.owner.rights.Try(func() { isInPlace = usesOwn || x.IsInPlace(ctx, writtenAfter) })
		if !isInPlace {
			if dir, err = f.extract(ctx, x); err != nil {
				return nil, err
			}
		}
		inputs = slices.Clone(inputs)
		for i, in := range inputs {
			if int(in.GetBundle()) != n+1 {
				continue
			}
			inputs[i] = proto.CloneOf(in)
			inputs[i].External = x.PathIn(dir, in.GetExternal())
			if dir == x.Root {
				inputs[i].Bundle = 0
			}
		}
	}
	return inputs, nil
}

// extract returns the directory with this node's copy of a bundle, which the job holds from then on.
func (f bundleFetcher) extract(ctx context.Context, x *bundle.Index) (string, error) {
	cache, key := f.preparer.cfg.cache, hex.EncodeToString(x.Bundle().GetIndex())
	step := f.job.preparation.begin("fetching data", x.Bytes())
	defer step.end()
	spareKey := key + "." + rand.Text()
	if err := cache.Hold(ctx, bundleKind, key+partialSuffix, spareKey); err == nil { // else AcquireData makes room, or says why not
		defer cache.Release(bundleKind, key+partialSuffix, spareKey)
		defer os.RemoveAll(cache.Path(bundleKind, spareKey))
		bundle.Salvage(ctx, x, cache.Path(bundleKind, key), cache.Path(bundleKind, spareKey))
	}
	entry, err := cache.AcquireData(ctx, bundleKind, key, 0, func(path string) error {
		target := cache
		if filepath.Dir(path) != cache.Path(bundleKind, "") {
			target = f.preparer.cfg.ownCache
		}
		partialKey := filepath.Base(path) + partialSuffix
		if err := target.Hold(ctx, bundleKind, partialKey); err != nil {
			return err
		}
		defer target.Release(bundleKind, partialKey)
		download := func(ctx context.Context, digest []byte) ([]byte, error) {
			return f.downloadBlob(ctx, digest, x.BlobBytes(digest))
		}
		err := bundle.Extract(ctx, x, path+partialSuffix, bundle.ExtractOptions{
			Source: download, BlobDir: f.preparer.cfg.Agent.coordinatorBlobDir(),
			MakeRoom: func(bytes int64) error { return target.MakeRoom(ctx, bytes) }, AddBytes: step.addBytes,
		})
		if hostcache.IsNoSpace(err) {
			os.RemoveAll(path + partialSuffix)
		}
		if err != nil {
			return err
		}
		return os.Rename(path+partialSuffix, path)
	})
	if hostcache.IsNoSpace(err) {
		err = cache.ExplainNoSpace(err, x.Bytes())
	}
	if err != nil {
		return "", fmt.Errorf("%w: %w", errFetch, err)
	}
	f.prep.bundles = append(f.prep.bundles, entry)
	return filepath.Join(entry.Path, bundle.FilesDir), nil
}

// downloadBlob gets a chunk past the store of inputs, so that extracted data takes its space only once.
func (f bundleFetcher) downloadBlob(ctx context.Context, digest []byte, size int64) ([]byte, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	read := f.job.downloads.watchSource(ctx, f.preparer.cfg.Agent.ReadBlob)
	for try := 1; ; try++ {
		content := make([]byte, 0, size)
		err := read(ctx, digest, func(part []byte) error {
			content = append(content, part...)
			if len(content) > bundle.MaxChunkBytes {
				return stage.ErrCorrupt
			}
			return nil
		})
		if err == nil || try == fetchTries || !isTransient(err) {
			return content, err
		}
		if err := clock.Sleep(ctx, clock.NthPause(try-1, fetchBackoff, clock.NoLimit)); err != nil {
			return nil, err
		}
	}
}

// ReadBundleBlob gets a blob through the store of inputs, where a later run on this host finds it.
func (f bundleFetcher) ReadBundleBlob(ctx context.Context, digest []byte) ([]byte, error) {
	blobs := []*volleyv1.Input{blobInput(digest)}
	blobs[0].Path = "the data of the job"
	paths, err := f.preparer.fetchInputs(ctx, blobs, f.job)
	if err != nil {
		return nil, err
	}
	content, err := readBundleBlobFile(paths[0])
	return content, cmp.Or(err, f.store.Release(blobs))
}

func readBundleBlobFile(path string) ([]byte, error) {
	if info, err := os.Stat(path); err == nil && info.Size() > bundle.MaxBlobBytes {
		return nil, stage.ErrCorrupt
	}
	return os.ReadFile(path)
}
