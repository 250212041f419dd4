// SPDX-License-Identifier: Apache-2.0

package definition

import (
	"strconv"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// ID returns NAME:REVISION.
func ID(d *volleyv1.Definition) string {
	return d.GetName() + ":" + strconv.FormatUint(uint64(d.GetRevision()), 10)
}

// ParseID splits NAME:REVISION, or NAME, for which revision is 0. It does not check the letters of the name.
func ParseID(id string) (name string, revision uint32, ok bool) {
	name, number, numbered := strings.Cut(id, ":")
	if !numbered {
		return name, 0, name != ""
	}
	n, err := strconv.ParseUint(number, 10, 32)
	return name, uint32(n), name != "" && err == nil && n > 0
}
