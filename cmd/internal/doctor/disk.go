// SPDX-License-Identifier: Apache-2.0

package doctor

import (
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/volley-batch/volley/internal/sys/netfs"
	"github.com/volley-batch/volley/internal/sys/usage"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
)

const (
	minFreeBytes, lowFreeBytes   = 64 << 20, 1 << 30
	minFreeInodes, lowFreeInodes = 1000, 100_000
)

// checkFreeSpace checks the free bytes and inodes of the directory's file system.
func checkFreeSpace(r *Report, dir string) {
	var s syscall.Statfs_t
	if err := syscall.Statfs(dir, &s); err != nil {
		r.fail("space", dir, "check dmesg for disk errors", "%v", err)
		return
	}
	judgeFreeSpace(r, dir, &s)
}

func judgeFreeSpace(r *Report, dir string, s *syscall.Statfs_t) {
	free := int64(s.Bavail) * int64(s.Bsize) //nolint:unconvert // the types differ between systems
	switch {
	case free < minFreeBytes:
		r.fail("space", dir, "free some space: the coordinator refuses jobs, and the worker takes no work", "%s free, %s needed", render.Bytes(free), render.Bytes(minFreeBytes))
	case free < lowFreeBytes:
		r.warn("space", finding.DiskSpaceLow.New(dir, fmt.Sprintf("%s are free", render.Bytes(free))))
	default:
		r.ok("space", dir, "%s are free", render.Bytes(free))
	}
	// Some file systems have no fixed number, and say 0.
	switch inodes := int64(s.Ffree); {
	case s.Files == 0:
	case inodes < minFreeInodes:
		r.fail("inodes", dir, "remove files that are not needed: the disk has space, but too few free inodes", "%s, %d needed", render.Plural(inodes, "free inode"), minFreeInodes)
	case inodes < lowFreeInodes:
		r.warn("inodes", finding.DiskSpaceLow.NewWithRemedy(dir, fmt.Sprintf("%s can be created", render.Plural(inodes, "file")),
			"remove files that are not needed"))
	default:
		r.ok("inodes", dir, "%s can be created", render.Plural(inodes, "file"))
	}
}

const (
	syncs     = 20
	syncBytes = 4096
	// Every journal batch waits for one sync; at most two are in flight.
	slowSync, unusableSync = 20 * time.Millisecond, 200 * time.Millisecond
)

// checkSyncLatency measures fsync, which every change on a coordinator waits for.
func checkSyncLatency(r *Report, dir string) {
	judgeDisk(r, dir, mount{usage.FileSystem(dir), mountOptions(dir)}, measureSyncs)
}

// mount describes a file system.
type mount struct {
	fs      string   // as usage.FileSystem names it
	options []string // none: they are not known
}

// whySyncsMayBeLost is empty if a sync that has returned is on the server's disk, as far as a client can tell. Locks do not
// matter: see package dirlock.
func (m mount) whySyncsMayBeLost() string {
	isSoft := slices.Contains(m.options, "soft") || slices.Contains(m.options, "softerr")
	switch {
	case m.fs == "nfs" && isSoft:
		return "it is on nfs with the option soft, which gives up writes while the server is away"
	case slices.Contains([]string{"cifs", "smbfs", "9p", "fuse"}, m.fs):
		return fmt.Sprintf("it is on %s, where a sync need not reach a disk", m.fs)
	}
	return ""
}

func judgeDisk(r *Report, dir string, m mount, measure func(dir string) ([]time.Duration, error)) {
	switch why := m.whySyncsMayBeLost(); {
	case m.fs == "tmpfs" || m.fs == "ramfs":
		r.fail("disk", dir, "keep the state on a disk", "%s is in memory: a reboot loses everything", m.fs)
		return
	case why != "":
		r.warn("disk", finding.StateOnNetworkDisk.New(dir, why))
	case m.fs == "nfs":
		r.ok("disk", dir, "it is on nfs, which is safe unless the server exports it with async")
	case netfs.IsType(m.fs):
		r.ok("disk", dir, "it is on a shared file system (%s), which is safe", m.fs)
	}
	times, err := measure(dir)
	switch {
	case err != nil:
		r.ok("sync", dir, "not measured: %v", err)
		return
	case len(times) == 0:
		r.ok("sync", dir, "not measured: this file system has no unnamed temporary files")
		return
	}
	slices.Sort(times)
	median, worst := times[len(times)/2], times[len(times)-1]
	const remedy = "use a disk with a power-loss-protected write cache; on this one a coordinator responds slowly"
	switch {
	case median >= unusableSync:
		r.fail("sync", dir, remedy, "a sync takes %s, %s at worst", render.Duration(median), render.Duration(worst))
	case median >= slowSync:
		r.warn("sync", finding.CoordinatorSlow.NewWithRemedy(dir, fmt.Sprintf("a sync takes %s, %s at worst", render.Duration(median), render.Duration(worst)), remedy))
	default:
		r.ok("sync", dir, "a sync takes %s, %s at worst", median.Round(10*time.Microsecond), worst.Round(10*time.Microsecond))
	}
}
