// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"crypto/sha256"
	"encoding/hex"
	"os"
	"path/filepath"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/image/imagespec"
	"github.com/volley-batch/volley/internal/sys/atomicfile"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// lastImage remembers what the name of an image stood for when a job of one directory last resolved it.
type lastImage struct {
	file string // in the cache; empty: there is no cache
}

func newLastImage(cache, dir, name string) lastImage {
	if cache == "" {
		return lastImage{}
	}
	sum := sha256.Sum256([]byte(dir + "\x00" + name))
	return lastImage{file: filepath.Join(cache, "resolved-"+hex.EncodeToString(sum[:16]))}
}

// save ignores failures: the next job then needs the registry.
func (l lastImage) save(img *volleyv1.Image) {
	encoded, err := proto.Marshal(img)
	if err == nil && l.file != "" && os.MkdirAll(filepath.Dir(l.file), 0o700) == nil {
		_ = atomicfile.WriteNoSync(l.file, encoded, 0o600)
	}
}

// read returns the image and when it was saved, or nil.
func (l lastImage) read() (*volleyv1.Image, time.Time) {
	info, err := os.Stat(l.file)
	if err != nil {
		return nil, time.Time{}
	}
	img := &volleyv1.Image{}
	if encoded, err := os.ReadFile(l.file); err != nil || proto.Unmarshal(encoded, img) != nil || imagespec.Validate(img) != nil {
		return nil, time.Time{}
	}
	return img, info.ModTime()
}
