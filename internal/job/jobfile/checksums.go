// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/data/litter"
	"github.com/volley-batch/volley/internal/job/project"
	"github.com/volley-batch/volley/internal/sys/statcache"
	"github.com/volley-batch/volley/internal/text/finding"
)

// UnknownChecksum stands in `checksums` for a path that only has to exist.
const UnknownChecksum = "unknown"

func readChecksums(d *decoder, n *node, path string, _ jobSpec) {
	if n.kind != kindMap {
		d.errorf(n, path, "write `PATH: SHA-256`", "%s must be a mapping of paths to checksums, not %s", path, n.describe())
		return
	}
	for _, e := range n.entries {
		sum, err := hex.DecodeString(e.val.text)
		if isValid := err == nil && len(sum) == sha256.Size; !isValid && e.val.text != UnknownChecksum {
			d.errorf(e.val, keyPath(path, e.key.text), "sha256sum prints it", "%s: want a SHA-256 of 64 hexadecimal digits, not %s", path, e.val.describe())
		}
	}
}

// verifyChecksums reports the paths of `checksums` that are missing or have other content. The error is that of ctx.
func verifyChecksums(ctx context.Context, r *report, o Options, root *node, jobDir string) error {
	listed := root.get("checksums")
	if listed == nil {
		return nil
	}
	cache := openDigestCache(o, filepath.Join(jobDir, "checksums"))
	defer cache.save()
	for _, e := range listed.entries {
		name := clip(e.key.text, 200)
		at := keyPath("checksums", e.key.text)
		abs := e.key.text
		if !filepath.IsAbs(abs) {
			abs = filepath.Join(jobDir, abs)
		}
		sum := UnknownChecksum
		_, err := os.Stat(abs)
		if err == nil && e.val.text != UnknownChecksum {
			sum, err = checksumOf(ctx, cache, abs)
		}
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(err, fs.ErrNotExist):
			r.errorf(e.key, at, "copy or link the data to "+abs, "%s is missing", name)
		case err != nil:
			r.errorf(e.key, at, "", "%s cannot be checked: %s", name, errorReason(err))
		case sum == UnknownChecksum:
			r.warn(e.val.location(), finding.ChecksumUnknown.New(e.key.text, "the content of "+name+" is not checked, so the result may differ"))
		case !strings.EqualFold(sum, e.val.text):
			r.errorf(e.val, at, "to run with this data all the same, write "+sum, "%s has other content than its checksum says", name)
		}
	}
	return nil
}

// Checksum returns the value of a file or folder for `checksums`. It reads all of it.
func Checksum(ctx context.Context, abs string) (string, error) {
	return checksumOf(ctx, &digestCache{facts: statcache.Open("", abs)}, abs)
}

// checksumOf returns the SHA-256 of a file. For a folder it is that of a line "SHA-256, two spaces, relative path" for each
// file in it, also behind links, in the order of a walk by names. Litter and the folders of git and Python are left out.
func checksumOf(ctx context.Context, cache *digestCache, top string) (string, error) {
	info, err := os.Stat(top)
	if err != nil {
		return "", err
	}
	if info.Mode().IsRegular() {
		file, err := cache.hash(ctx, top, info)
		return hex.EncodeToString(file.digest), err
	}
	sum := sha256.New()
	var addEntry func(name string, above []fs.FileInfo) error
	addEntry = func(name string, above []fs.FileInfo) error {
		path := filepath.Join(top, name)
		info, err := os.Stat(path)
		switch {
		case errors.Is(err, fs.ErrNotExist): // a broken link
			return nil
		case err != nil:
			return err
		case info.Mode().IsRegular():
			file, err := cache.hash(ctx, path, info)
			fmt.Fprintf(sum, "%x  %s\n", file.digest, name)
			return err
		case !info.IsDir(), slices.ContainsFunc(above, func(outer fs.FileInfo) bool { return os.SameFile(outer, info) }):
			return nil
		}
		entries, err := os.ReadDir(path)
		for _, e := range entries {
			if err == nil && !litter.Is(e.Name()) && !slices.Contains(project.SkippedDirs, e.Name()) {
				err = addEntry(filepath.Join(name, e.Name()), append(above, info))
			}
		}
		return err
	}
	err = addEntry(".", nil)
	return hex.EncodeToString(sum.Sum(nil)), err
}
