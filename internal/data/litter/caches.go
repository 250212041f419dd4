// SPDX-License-Identifier: Apache-2.0

package litter

import (
	"strings"
)

// CacheMarks are the entries by which a folder of any name is known as a cache or an installation.
var CacheMarks = []string{"conda-meta", "pyvenv.cfg", "CACHEDIR.TAG"}

// IsCache reports whether a file or folder of this name belongs to a tool, and is no result of the program that made it.
func IsCache(name string) bool {
	switch name {
	case "__pycache__", "site-packages", "dist-packages", "node_modules", "nltk_data", ".venv", ".tox", ".nox", ".eggs",
		".cache", ".triton", ".nv", ".npm", ".hypothesis", ".git", ".hg", ".svn":
		return true
	}
	isHiddenCache := strings.HasPrefix(name, ".") && strings.HasSuffix(name, "_cache")
	return isHiddenCache || strings.HasSuffix(name, ".egg-info") || strings.HasPrefix(name, "torchinductor_")
}
