// SPDX-License-Identifier: Apache-2.0

package image

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/data/environment"
	"github.com/volley-batch/volley/internal/image/imagespec"
	"github.com/volley-batch/volley/internal/sys/filewriters"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// settleTime is how long files must be unchanged before their description is
// cached: a second change within one tick of the file system's clock would not show.
const settleTime = 2 * time.Second

// wholePath stands for the file of a layer where the path itself is the layer.
const wholePath = ""

// Local is an image in a file or directory. It is safe for concurrent use.
type Local struct {
	// Image has no repository. Its name is the path as it was given.
	Image *volleyv1.Image
	// Tags are the names that the file has for the image.
	Tags []string
	// Warnings are for the user.
	Warnings []*volleyv1.Finding

	path     string
	isDir    bool
	cache    cache
	layers   map[string]string // as description.Layers
	envFiles []envFile

	// ctx ends with Close.
	ctx    context.Context
	cancel context.CancelFunc

	mu    sync.Mutex
	files *files // nil until they are needed
}

// Open describes an image in a file or directory: what `docker save` or `podman
// save` writes, an OCI layout, or a root directory; each also as a tar archive,
// plain, gzip or zstd. PATH:NAME chooses one of several images. cacheDir need not
// exist; empty means no cache. The caller closes the result.
func Open(ctx context.Context, path, cacheDir string) (*Local, error) {
	return open(ctx, path, newCache(cacheDir), time.Now().Add(-settleTime))
}

// Reread is Open, but reads the files although their description is cached, and replaces that.
func Reread(ctx context.Context, path, cacheDir string) (*Local, error) {
	file, choice := splitChoice(path)
	if abs, err := filepath.Abs(file); err == nil { // or else Open fails
		newCache(cacheDir).forget(localKey(abs, choice))
	}
	return Open(ctx, path, cacheDir)
}

func localKey(abs, choice string) string { return abs + "\x00" + choice }

// open caches the description if no file has changed since settled, or has a writer.
func open(ctx context.Context, path string, c cache, settled time.Time) (*Local, error) {
	file, choice := splitChoice(path)
	l := &Local{cache: c}
	l.ctx, l.cancel = context.WithCancel(context.WithoutCancel(ctx))
	d, err := l.describe(ctx, file, choice, settled)
	if err == nil {
		l.Image = d.Image
		l.Tags = d.Tags
		l.layers = d.Layers
		_, l.Warnings = evaluateEnvFiles(d.EnvFiles, nil)
		l.Image.Name, l.envFiles = path, d.EnvFiles
		err = imagespec.Validate(l.Image)
	}
	if l.isDir && errors.Is(err, fs.ErrPermission) {
		err = fmt.Errorf("%w: run `chmod -R u+rX %s` if the files are yours, or else use the archive from `sudo tar -C %[2]s -cf rootfs.tar .`", err, file)
	}
	if err != nil {
		_ = l.Close() // only read
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return l, nil
}

// ForJob returns Image and Warnings for a job with these variables, which the scripts of a root directory may use.
// A value is nil if it is secret, or not the same for all tasks.
func (l *Local) ForJob(variables map[string]*string) (img *volleyv1.Image, warnings []*volleyv1.Finding) {
	if len(l.envFiles) == 0 {
		return l.Image, l.Warnings
	}
	img = proto.CloneOf(l.Image)
	img.Variants[0].Env, warnings = evaluateEnvFiles(l.envFiles, variables)
	return img, warnings
}

// splitChoice splits PATH:NAME. Both may contain colons; the longest path that exists counts.
func splitChoice(path string) (file, choice string) {
	for end := len(path); end > 0; end-- {
		if end < len(path) && path[end] != ':' {
			continue
		}
		if _, err := os.Stat(path[:end]); err == nil {
			return path[:end], path[min(end+1, len(path)):]
		}
	}
	return path, ""
}

func (l *Local) describe(ctx context.Context, file, choice string, settled time.Time) (*description, error) {
	info, err := os.Stat(file)
	if err != nil {
		return nil, errors.Unwrap(err) // without the path
	}
	if l.isDir = info.IsDir(); !l.isDir && !info.Mode().IsRegular() {
		return nil, errors.New("it is neither a regular file nor a directory: save the image to a file")
	}
	if l.path, err = filepath.Abs(file); err != nil {
		return nil, err
	}
	version, changed, err := fingerprint(ctx, l.path, info)
	if err != nil {
		return nil, err
	}
	key := localKey(l.path, choice)
	if d := l.cache.get(key); d != nil && d.Version == version {
		return d, nil
	}
	mayCache := changed.Before(settled) && !hasWriter(ctx, l.path, l.isDir)
	f, err := l.openFiles(ctx)
	if err != nil {
		return nil, err
	}
	d, err := describeFiles(ctx, f, choice, func() io.ReadCloser { return l.openWhole(ctx) })
	if err != nil {
		return nil, err
	}
	d.Version = version
	d.Image.Name = file
	if mayCache {
		l.cache.put(key, d)
	}
	return d, nil
}

// hasWriter reports whether a file at or below path could change without its fingerprint.
func hasWriter(ctx context.Context, path string, isDir bool) (isFound bool) {
	if !isDir {
		return filewriters.ExistAt(path)
	}
	err := walk(ctx, path, kernelDirs, func(name string, info fs.FileInfo) error {
		if !isFound && info.Mode().IsRegular() {
			isFound = filewriters.ExistAt(filepath.Join(path, name))
		}
		return nil
	})
	return isFound || err != nil
}

// fingerprint returns what changes with any file at or below path, and the time of the last change.
func fingerprint(ctx context.Context, path string, info fs.FileInfo) (version string, changed time.Time, err error) {
	h := sha256.New()
	add := func(name string, info fs.FileInfo) error {
		inode, ctime := environment.FileTimes(info)
		if ctime.After(changed) {
			changed = ctime
		}
		fmt.Fprintf(h, "%q %o %d %d %d %d\n", name, info.Mode(), info.Size(), info.ModTime().UnixNano(), ctime.UnixNano(), inode)
		return nil
	}
	if err = add(".", info); info.IsDir() {
		err = walk(ctx, path, kernelDirs, add)
	}
	return imagespec.FormatDigest(h.Sum(nil)), changed, err
}

func (l *Local) openFiles(ctx context.Context) (f *files, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ctx.Err() != nil {
		return nil, fs.ErrClosed
	}
	if l.files == nil {
		l.files, err = openFiles(ctx, l.path, l.isDir, l.cache)
	}
	return l.files, err
}

// openWhole reads the path as one layer.
func (l *Local) openWhole(ctx context.Context) io.ReadCloser {
	r, w := io.Pipe()
	go func() {
		if l.isDir {
			w.CloseWithError(pack(ctx, l.path, kernelDirs, w))
			return
		}
		f, err := os.Open(l.path)
		if err == nil {
			defer f.Close()
			_, err = io.Copy(w, contextReader{ctx, f})
		}
		w.CloseWithError(err)
	}()
	return r
}

// OpenLayer reads a layer of the image, as it is stored. The reader fails with
// ErrWrongDigest if the files have changed since Open.
func (l *Local) OpenLayer(digest string) (io.ReadCloser, error) {
	for _, v := range l.Image.GetVariants() {
		for _, layer := range v.GetLayers() {
			if layer.GetDigest() == digest {
				return l.openLayer(layer)
			}
		}
	}
	return nil, fmt.Errorf("%s has no layer %s", l.path, digest)
}

func (l *Local) openLayer(layer *volleyv1.ImageLayer) (io.ReadCloser, error) {
	name := l.layers[layer.GetDigest()]
	if name == wholePath {
		return Verify(l.openWhole(l.ctx), layer), nil
	}
	f, err := l.openFiles(l.ctx)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", l.path, err)
	}
	r, err := f.open(name)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", l.path, err)
	}
	return Verify(r, layer), nil
}

// Close releases the files, and ends the reading of layers.
func (l *Local) Close() error {
	l.cancel()
	l.mu.Lock()
	defer l.mu.Unlock()
	f := l.files
	if f == nil {
		return nil
	}
	l.files = nil
	return f.close()
}
