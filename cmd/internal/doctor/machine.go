// SPDX-License-Identifier: Apache-2.0

package doctor

import (
	"fmt"
	"syscall"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
)

// Machine checks the machine's settings that servers depend on.
func Machine() (r Report) {
	checkOpenFiles(&r)
	checkSystem(&r)
	thisGPUHost().check(&r)
	return r
}

// wantFiles is how many files a busy server has open: connections, output
// segments, blobs.
const wantFiles = 65536

func checkOpenFiles(r *Report) {
	var l syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &l); err != nil {
		r.warn("open files", finding.CheckIncomplete.NewWithRemedy("", fmt.Sprintf("the limit cannot be read: %v", err), "no action needed"))
		return
	}
	const remedy = "raise it: LimitNOFILE= of the systemd unit, or ulimit -Hn"
	switch {
	case l.Max < 1024:
		r.fail("open files", "", remedy, "a process may open %d at most", l.Max)
	case l.Max < wantFiles:
		r.warn("open files", finding.SystemLimitLow.NewWithRemedy("", fmt.Sprintf("a process may open %d at most; a coordinator needs one for each worker", l.Max),
			remedy))
	default:
		r.ok("open files", "", "a process may open %s", render.Count(min(l.Max, 1<<40)))
	}
}
