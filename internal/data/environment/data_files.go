// SPDX-License-Identifier: Apache-2.0

package environment

import (
	"io/fs"
	"path"
	"slices"
	"strings"
)

// maxDataTimes bounds Package.DataChangedAt.
const maxDataTimes = 100

var (
	// sourceEndings are those of the files that Python and Node import as text.
	sourceEndings = []string{".py", ".pth", ".egg-link", ".js", ".mjs", ".cjs"}
	// binaryEndings are those of compiled modules, and of archives of modules.
	binaryEndings = []string{".so", ".dylib", ".node", ".egg"}
	// installerFiles are written by every install, besides those in installerFolders.
	installerFiles   = []string{"pyvenv.cfg", "package.json", ".package-lock.json"}
	installerFolders = []string{".dist-info/", ".egg-info", "conda-meta/"}
)

// isData reports whether a library may write a file while it runs, as it does a cache, a lock or a download. All that
// may be code, and what installers keep, is no data. owners has the packages by the paths that they have installed.
func isData(e entry, owners map[string]*Package) bool {
	top, _, _ := strings.Cut(e.rel, "/")
	name := path.Base(e.rel)
	switch {
	case slices.Contains(toolCaches, top):
		return true
	case slices.Contains(sourceEndings, path.Ext(name)), top == "bin", top == ".bin":
		return false
	case slices.Contains(installerFiles, name), slices.ContainsFunc(installerFolders, func(f string) bool { return strings.Contains(e.rel, f) }):
		return false
	case slices.Contains(binaryEndings, path.Ext(name)), strings.Contains(name, ".so."), e.info.Mode()&fs.ModeSymlink != 0:
		return owners[e.rel] == nil && isInInstalledFolder(e.rel, owners) // a package has built or fetched it
	default:
		return true
	}
}

func isInInstalledFolder(rel string, owners map[string]*Package) bool {
	for dir := path.Dir(rel); dir != "."; dir = path.Dir(dir) {
		if owners[dir] != nil {
			return true
		}
	}
	return false
}

// thinTimes keeps the last of the times in each second, the newest first, and at most maxDataTimes.
func thinTimes(unixMS []int64) []int64 {
	slices.Sort(unixMS)
	slices.Reverse(unixMS)
	unixMS = slices.CompactFunc(unixMS, func(a, b int64) bool { return a/1000 == b/1000 })
	return unixMS[:min(len(unixMS), maxDataTimes)]
}
