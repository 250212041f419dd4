// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"bytes"
	"context"
	"encoding/binary"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// maxIndex is the size in bytes of the largest git index that is read: about
// two million files.
const maxIndex = 256 << 20

// gitDir is the directory in which git keeps the state of a work tree.
func gitDir(repository string) string {
	dir := filepath.Join(repository, ".git")
	if text, err := os.ReadFile(dir); err == nil { // a worktree, or a submodule
		to := strings.TrimSpace(strings.TrimPrefix(string(text), "gitdir:"))
		if dir = to; !filepath.IsAbs(to) {
			dir = filepath.Join(repository, to)
		}
	}
	return dir
}

// commonDir returns the directory with the configuration of a gitDir, which
// worktrees share.
func commonDir(dir string) string {
	text, err := os.ReadFile(filepath.Join(dir, "commondir"))
	if err != nil {
		return dir
	}
	common := strings.TrimSpace(string(text))
	if !filepath.IsAbs(common) {
		common = filepath.Join(dir, common)
	}
	return common
}

// trackedFiles returns trackedNames and their directories.
func trackedFiles(repository string) map[string]bool {
	tracked := map[string]bool{}
	for _, name := range trackedNames(repository) {
		tracked[name] = true
		for up := path.Dir(name); up != "." && up != "/" && !tracked[up]; up = path.Dir(up) {
			tracked[up] = true
		}
	}
	return tracked
}

// trackedNames returns the files that git tracks,
// relative to the repository. For a damaged index it returns the names that it can read.
//
// The index is parsed here because go-git rejects SHA-256 repositories and
// unknown extensions, and `git ls-files` rejects repositories of other users,
// such as a project mounted into a container.
func trackedNames(repository string) []string {
	dir := gitDir(repository)
	if names, ok := namesOfSplitIndex(repository, dir); ok {
		return names
	}
	index := filepath.Join(dir, "index")
	if info, err := os.Stat(index); err != nil || !info.Mode().IsRegular() || info.Size() > maxIndex {
		return nil
	}
	data, err := os.ReadFile(index)
	if err != nil {
		return nil
	}
	hash := 20
	if config, err := os.ReadFile(filepath.Join(commonDir(dir), "config")); err == nil && bytes.Contains(bytes.ToLower(config), []byte("objectformat = sha256")) {
		hash = 32
	}
	return indexNames(data, hash)
}

// namesOfSplitIndex asks git, if most names may be in a second file (`git update-index --split-index`).
func namesOfSplitIndex(repository, dir string) (names []string, ok bool) {
	entries, _ := os.ReadDir(dir) // the caller finds no index either
	if !slices.ContainsFunc(entries, func(e os.DirEntry) bool { return strings.HasPrefix(e.Name(), "sharedindex.") }) {
		return nil, false
	}
	ctx, cancel := context.WithTimeout(context.Background(), gitTimeout)
	defer cancel()
	out, err := exec.CommandContext(ctx, "git", "-c", "core.fsmonitor=false", "-C", repository, "ls-files", "-z").Output()
	return strings.FieldsFunc(string(out), func(r rune) bool { return r == 0 }), err == nil
}

// indexNames returns the file names in an index of version 2 to 4; see
// gitformat-index(5). hash is the length of an object name in bytes.
func indexNames(data []byte, hash int) []string {
	const header, stat, extended = 12, 40, 0x4000
	if len(data) < header || string(data[:4]) != "DIRC" {
		return nil
	}
	version, count := binary.BigEndian.Uint32(data[4:]), binary.BigEndian.Uint32(data[8:])
	if version < 2 || version > 4 {
		return nil
	}
	var names []string
	last := ""
	for data = data[header:]; count > 0; count-- {
		at := stat + hash + 2
		if len(data) < at {
			return names
		}
		if binary.BigEndian.Uint16(data[at-2:])&extended != 0 {
			at += 2
		}
		keep := 0
		if version == 4 { // prefix compression: the previous name less drop bytes
			drop := 0
			for first := true; ; first = false {
				if at >= len(data) || drop > len(last) {
					return names
				}
				b := data[at]
				at++
				if !first {
					drop++
				}
				if drop = drop<<7 | int(b&0x7f); b&0x80 == 0 {
					break
				}
			}
			if keep = len(last) - drop; keep < 0 {
				return names
			}
		}
		if at > len(data) {
			return names
		}
		n := bytes.IndexByte(data[at:], 0)
		if n < 0 {
			return names
		}
		last = last[:keep] + string(data[at:at+n])
		names = append(names, last)
		if at += n + 1; version < 4 {
			at = (at + 7) &^ 7
		}
		if at > len(data) {
			return names
		}
		data = data[at:]
	}
	return names
}
