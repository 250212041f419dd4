// SPDX-License-Identifier: Apache-2.0

package doctor

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/volley-batch/volley/internal/render"
)

// Machine checks the machine's settings that servers depend on.
func Machine() (r Report) {
	checkOpenFiles(&r)
	checkSystem(&r)
	checkGPUs(&r, "/")
	return r
}

// wantFiles is how many files a busy server has open: connections, output
// segments, blobs.
const wantFiles = 65536

func checkOpenFiles(r *Report) {
	var l syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &l); err != nil {
		r.warn("open files", "", "no action needed", "the limit cannot be read: %v", err)
		return
	}
	const remedy = "raise it: LimitNOFILE= of the systemd unit, or ulimit -Hn"
	switch {
	case l.Max < 1024:
		r.fail("open files", "", remedy, "a process may open %d at most", l.Max)
	case l.Max < wantFiles:
		r.warn("open files", "", remedy, "a process may open %d at most; a coordinator needs one for each worker", l.Max)
	default:
		r.ok("open files", "", "a process may open %s", render.Count(min(l.Max, 1<<40)))
	}
}

// checkGPUs looks for NVIDIA devices by their files: no library is loaded.
func checkGPUs(r *Report, root string) {
	devices, _ := filepath.Glob(filepath.Join(root, "dev/nvidia[0-9]*")) // the pattern is valid
	b, err := os.ReadFile(filepath.Join(root, "proc/driver/nvidia/version"))
	driver := strings.TrimSpace(strings.SplitN(string(b), "\n", 2)[0])
	switch {
	case len(devices) == 0 && err != nil:
		r.ok("gpu", "", "no NVIDIA device")
	case err != nil:
		r.warn("gpu", "", "load the driver (modprobe nvidia), or mount its files into the container", "%s and no driver in /proc/driver/nvidia", render.Plural(len(devices), "NVIDIA device"))
	case len(devices) == 0:
		r.warn("gpu", "", "make the device files (nvidia-modprobe -u), or pass them into the container", "the driver is loaded, but there is no device: %s", driver)
	default:
		r.ok("gpu", "", "%s; %s", render.Plural(len(devices), "NVIDIA device"), driver)
	}
}
