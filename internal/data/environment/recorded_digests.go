// SPDX-License-Identifier: Apache-2.0

package environment

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// recordedDigests are those that installers have noted for the files of an environment, by path.
type recordedDigests map[string]recordedDigest

type recordedDigest struct {
	digest []byte
	size   int64
	// record is the file that has the digest, which an installer writes after the files that it names. unpacked is as
	// old as the package in the installer's cache.
	record, unpacked fs.FileInfo
}

// bundledPackages come with Python, whose distributors patch them and may leave their RECORD as it was.
var bundledPackages = []string{"pip", "setuptools"}

// readRecordedDigests reads the RECORD files of pip, uv and the like, and conda's lists of paths. What cannot be read
// is left out.
func readRecordedDigests(l *Listing) recordedDigests {
	digests := recordedDigests{}
	for _, e := range l.entries {
		if strings.HasSuffix(e.rel, ".dist-info/RECORD") {
			digests.addWheel(l.dir, e)
		}
	}
	for _, e := range l.entries { // conda patches files, and leaves their RECORD as it was
		if strings.HasPrefix(e.rel, "conda-meta/") && strings.HasSuffix(e.rel, ".json") {
			digests.addCondaPackage(l.dir, e)
		}
	}
	return digests
}

func (d recordedDigests) addWheel(dir string, record entry) {
	folder := path.Dir(record.rel)
	site := path.Dir(folder)
	if path.Base(site) != "site-packages" { // a package has brought it along, so no installer has written it
		return
	}
	if name, _, _ := strings.Cut(path.Base(folder), "-"); slices.Contains(bundledPackages, name) {
		return
	}
	metadata, err := os.Lstat(filepath.Join(dir, folder, "METADATA"))
	if err != nil {
		return
	}
	text, _ := os.ReadFile(filepath.Join(dir, record.rel))
	for line := range strings.Lines(string(text)) {
		name, rest, _ := strings.Cut(strings.TrimSpace(line), ",sha256=")
		encoded, sizeText, _ := strings.Cut(rest, ",")
		digest, digestErr := base64.RawURLEncoding.DecodeString(encoded)
		size, sizeErr := strconv.ParseInt(sizeText, 10, 64)
		if digestErr == nil && sizeErr == nil && len(digest) == sha256.Size {
			d[path.Join(site, name)] = recordedDigest{digest, size, record.info, metadata}
		}
	}
}

func (d recordedDigests) addCondaPackage(dir string, record entry) {
	var meta struct {
		Files []string `json:"files"`
		Data  struct {
			Paths []struct {
				Path        string `json:"_path"`
				Size        int64  `json:"size_in_bytes"`
				Packaged    string `json:"sha256"`
				Installed   string `json:"sha256_in_prefix"`
				Placeholder string `json:"prefix_placeholder"`
			} `json:"paths"`
		} `json:"paths_data"`
	}
	text, _ := os.ReadFile(filepath.Join(dir, record.rel))
	if json.Unmarshal(text, &meta) != nil {
		return
	}
	for _, name := range meta.Files {
		delete(d, name)
	}
	for _, file := range meta.Data.Paths {
		digest, err := hex.DecodeString(cmp.Or(file.Installed, file.Packaged))
		if err == nil && len(digest) == sha256.Size && file.Placeholder == "" {
			d[file.Path] = recordedDigest{digest, file.Size, record.info, record.info}
		}
	}
}

// find returns the digest of a file that has not changed since it was installed, and nil for any other.
func (d recordedDigests) find(e entry) []byte {
	r, ok := d[e.rel]
	if !ok || r.size != e.info.Size() || !e.info.ModTime().Before(r.record.ModTime()) {
		return nil
	}
	_, changed := FileTimes(e.info)
	_, installed := FileTimes(r.record)
	isUntouched := !changed.After(installed)
	if hasOtherNames(e.info) {
		// Each link from the installer's cache changes the ctime, and an edit through another link outlasts a reinstall.
		isUntouched = !e.info.ModTime().After(r.unpacked.ModTime())
	}
	if !isUntouched {
		return nil
	}
	return r.digest
}
