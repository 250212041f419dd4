// SPDX-License-Identifier: Apache-2.0

package fetch

import (
	"path"
	"strings"
)

const (
	// maxName is the bytes of a file name that file systems allow; a key may have 1024.
	maxName = 255
	// maxExtension is the bytes of the longest extension that a shortened name keeps.
	maxExtension = 32
	// maxFolders is the bytes of a key's folders that a path keeps. macOS allows 1024 for the whole path.
	maxFolders = 512
)

// folderNames returns the folders of an object's key, each after a slash and changed as by fileName. Of too many
// it keeps the last.
func folderNames(url string) (folders string) {
	_, key, _ := strings.Cut(strings.TrimPrefix(url, "s3://"), "/")
	for {
		end := strings.LastIndexByte(key, '/')
		if end < 0 {
			return folders
		}
		key = key[:end]
		name := fileName(key)
		if len(folders)+1+len(name) > maxFolders {
			return folders
		}
		folders = "/" + name + folders
	}
}

// fileName is the base name of an object, changed only where it could not be that of a file. Control
// characters are replaced too, since a list of files has one on each line.
func fileName(url string) string {
	name := strings.Map(func(r rune) rune {
		if r < ' ' {
			return '_'
		}
		return r
	}, url[strings.LastIndexByte(url, '/')+1:])
	if name == "" || name == "." || name == ".." {
		return "_" + name
	}
	if len(name) <= maxName {
		return name
	}
	ext := path.Ext(name)
	if len(ext) > maxExtension {
		ext = ""
	}
	return strings.ToValidUTF8(name[:maxName-len(ext)], "") + ext
}
