// SPDX-License-Identifier: Apache-2.0

package sandbox

import (
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// maxCompatFiles bounds the entries that are read of cudaCompat.dir.
const maxCompatFiles = 256

// cudaCompat is NVIDIA's hook enable-cuda-compat: an image whose CUDA is too new for the node's driver brings newer
// libraries for it. They are judged by their names, since root should parse no library that a job has chosen.
type cudaCompat struct {
	dir         string // in the image
	driverMajor int    // of the node; 0: the hook is not asked for
}

// parseMajorVersion returns 535 for 535.183.01, and 0 for what is no version.
func parseMajorVersion(version string) int {
	major, _, _ := strings.Cut(version, ".")
	n, _ := strconv.Atoi(major)
	return n
}

// findNewerLibraries returns the names in the directory, and the version of its libcuda; empty: the driver's is as new.
func (c cudaCompat) findNewerLibraries(image tree) (names []string, version string) {
	dir, err := image.open(c.dir)
	if err != nil {
		return nil, ""
	}
	defer closeFD(dir)
	names, _ = tree(dir).names("/", maxCompatFiles) // the loader could not use them either
	for _, name := range names {
		if v, ok := strings.CutPrefix(name, "libcuda.so."); ok && parseMajorVersion(v) > max(c.driverMajor, parseMajorVersion(version)) {
			version = v
		}
	}
	return names, version
}

// replaceLibraries returns the entries of the driver with the image's newer libraries in place of their own, and the
// file that has ldconfig do the same.
func (c cudaCompat) replaceLibraries(image tree, driver []ldCacheEntry) (entries []ldCacheEntry, _ []addedFile) {
	names, version := c.findNewerLibraries(image)
	if version == "" || c.driverMajor == 0 {
		return driver, nil
	}
	var flags uint32 // of the node's processor: those for 32 bits are lower
	for _, e := range driver {
		flags = max(flags, e.flags)
	}
	for _, e := range driver {
		// The image need not have links such as libcuda.so.1.
		stem, _, _ := strings.Cut(e.name, ".so")
		if newer := stem + ".so." + version; e.flags == flags && slices.Contains(names, newer) {
			e.path = filepath.Join(c.dir, newer)
		}
		if e.flags != flags || !slices.Contains(names, e.name) {
			entries = append(entries, e)
		}
	}
	for _, name := range names {
		entries = append(entries, ldCacheEntry{flags: flags, name: name, path: filepath.Join(c.dir, name)})
	}
	return entries, []addedFile{{Path: ldConfigPath + ".d/00-compat-volley.conf", Data: []byte(c.dir + "\n")}}
}
