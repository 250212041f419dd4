// SPDX-License-Identifier: Apache-2.0

package image

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"

	"github.com/volley-batch/volley/internal/image/imagespec"
	"github.com/volley-batch/volley/internal/sys/atomicfile"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// description is what was found out about an image.
type description struct {
	// Version is the state that it describes: the fingerprint of files, or the digest in a registry.
	Version string
	Image   *volleyv1.Image
	Tags    []string
	// Layers has, by digest, the file of each layer of a local image. wholePath: the path itself.
	Layers   map[string]string
	EnvFiles []envFile
}

// cache is a directory with the last description of each name. Empty: there is
// none. A failure only costs time, so it is not reported.
type cache string

func newCache(dir string) cache {
	if dir == "" {
		return ""
	}
	return cache(filepath.Join(dir, "images-3"))
}

func (c cache) path(key string) string {
	return filepath.Join(string(c), fmt.Sprintf("%x.json", sha256.Sum256([]byte(key))))
}

func (c cache) get(key string) *description {
	if c == "" {
		return nil
	}
	d := &description{}
	if text, err := os.ReadFile(c.path(key)); err != nil || json.Unmarshal(text, d) != nil || imagespec.Validate(d.Image) != nil {
		return nil
	}
	return d
}

func (c cache) put(key string, d *description) {
	if text, err := json.Marshal(d); err == nil && c.create() {
		_ = atomicfile.WriteNoSync(c.path(key), text, 0o600)
	}
}

func (c cache) forget(key string) {
	if c != "" {
		_ = os.Remove(c.path(key))
	}
}

func (c cache) create() bool { return c != "" && os.MkdirAll(string(c), 0o700) == nil }

// tempFile returns a file without a name. It is beside the cache if it can be,
// since /tmp is often in memory.
func (c cache) tempFile() (*os.File, error) {
	f, err := (*os.File)(nil), os.ErrNotExist
	if c.create() {
		f, err = os.CreateTemp(string(c), atomicfile.Prefix)
	}
	if err != nil {
		if f, err = os.CreateTemp("", "volley-image-"); err != nil {
			return nil, err
		}
	}
	os.Remove(f.Name())
	return f, nil
}
