// SPDX-License-Identifier: Apache-2.0

package rows

import (
	"strings"
)

// JoinMembers returns the JSON object with the members that are wanted.
func JoinMembers(members []Member, isWanted func(Member) bool) string {
	pieces, separator := append(make([]string, 0, 64), "{"), ""
	for _, m := range members {
		if isWanted(m) {
			pieces, separator = append(pieces, separator, m.Key, ":", m.Value), ","
		}
	}
	return strings.Join(append(pieces, "}"), "")
}
