// SPDX-License-Identifier: Apache-2.0

package doctor

import (
	"fmt"

	"github.com/volley-batch/volley/internal/text/finding"
)

// pointerFile is embedded.PointerFile. With it, the coordinator's files in a .volley are an outdated copy.
const pointerFile = "remote.json"

// MovedState reports on the host that has the coordinator of a .volley. remedy is for err, which may be nil.
func MovedState(host, detail string, err error, remedy string) (r Report) {
	if err != nil {
		r.fail("host", host, remedy, "%s: %v", detail, err)
	} else {
		r.ok("host", host, "%s", detail)
	}
	return r
}

// MovedVersion warns if the coordinator on a host is of another version than this program. theirs is empty if unknown.
func MovedVersion(host, theirs, ours string) (r Report) {
	if theirs != "" && theirs != ours {
		r.warn("version", finding.CoordinatorVersionDiffers.NewWithRemedy(host, fmt.Sprintf("its coordinator is %s, this program is %s", theirs, ours),
			"its jobs go on, but an older coordinator lacks newer features; once they have ended, `volley recall` stops it, and the next submit starts this version"))
	}
	return r
}
