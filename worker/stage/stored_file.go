// SPDX-License-Identifier: Apache-2.0

package stage

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"io/fs"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/internal/sys/atomicfile"
	"github.com/volley-batch/volley/internal/sys/hostcache"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// fetchFile downloads an input that checkContent has not found at path.
func fetchFile(ctx context.Context, in *volleyv1.Input, path string, source Source) error {
	f, err := atomicfile.Create(path, 0o600)
	if err != nil {
		return err
	}
	defer f.Discard()
	if err := copyAndVerify(ctx, in, f, source); err != nil {
		return err
	}
	if checkContent(in, path) {
		return nil // another worker was quicker, and on NFS its tasks could not go on reading a replaced file
	}
	if err := sealFile(in, f.Name(), time.Now()); err != nil {
		return err
	}
	return f.CommitNoSync()
}

// sealFile marks a file as verified: it is read-only, and its modification time has whole milliseconds, which the
// time of a write has not.
func sealFile(in *volleyv1.Input, path string, modified time.Time) error {
	return cmp.Or(os.Chmod(path, modeOf(in)), os.Chtimes(path, time.Now(), modified.Truncate(time.Millisecond)))
}

// checkContent reports whether path has the content of an input, and notes the use in its inode. It reads the file only
// if a task may have written to it, or a power cut may have damaged it.
func checkContent(in *volleyv1.Input, path string) bool {
	var stat unix.Stat_t
	err := unix.Stat(path, &stat)
	for errors.Is(err, unix.EINTR) {
		err = unix.Stat(path, &stat)
	}
	if err != nil || in.GetArchive() {
		return err == nil
	}
	if stat.Size != in.GetSize() && in.GetSize() != UnknownSize {
		return false
	}
	modified, usedAt := time.Unix(stat.Mtim.Unix()), time.Unix(stat.Ctim.Unix())
	isSealed := fs.FileMode(stat.Mode).Perm() == modeOf(in) && modified.Equal(modified.Truncate(time.Millisecond))
	if !isSealed || hostcache.IsBeforeBoot(usedAt) {
		return hasDigest(path, in.GetDigest()) && sealFile(in, path, modified) == nil
	}
	if time.Since(usedAt) > time.Minute {
		_ = os.Chmod(path, modeOf(in)) // else it is only evicted sooner
	}
	return true
}

func hasDigest(path string, digest []byte) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close() // only read
	sum := sha256.New()
	_, err = io.Copy(sum, f)
	return err == nil && bytes.Equal(sum.Sum(nil), digest)
}
