// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"path/filepath"
	"strings"
)

// TemporaryFolderPrefix begins the name of a folder in which a command keeps piped lines or its arguments as a table. No
// user knows that file, so messages name its records by their values.
const TemporaryFolderPrefix = "volley-records-"

func isTemporaryTable(name string) bool {
	return strings.HasPrefix(filepath.Base(filepath.Dir(name)), TemporaryFolderPrefix)
}
