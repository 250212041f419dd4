// SPDX-License-Identifier: Apache-2.0

package nodeaccounts

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/volley-batch/volley/internal/sys/filerights"
	"github.com/volley-batch/volley/internal/sys/unixaccount"
)

const (
	// lookTimeout leaves an automounter its time.
	lookTimeout = 5 * time.Second
	// maxHungLooks bounds the threads that a dead file server holds, and the time until all accounts are answered.
	maxHungLooks = 8
)

// Home is what is known of a home directory. The zero Home is one of which nothing is.
type Home struct {
	IsPresent bool
	// Missing says what is wrong, beginning with the path.
	Missing string
}

// Homes looks at home directories. It belongs to the worker's process, like the looks that hang.
type Homes struct {
	inspect func(*unixaccount.Account) Home

	mu       sync.Mutex
	underWay map[string]*look // by account
	wasSeen  map[string]bool  // likewise
}

type look struct {
	deadline time.Time
	done     chan struct{} // closed when home is set
	home     Home
}

// NewHomes returns one that has seen no home yet.
func NewHomes() *Homes {
	return &Homes{inspect: inspectHome, underWay: map[string]*look{}, wasSeen: map[string]bool{}}
}

// Look blocks for lookTimeout at most.
func (h *Homes) Look(a *unixaccount.Account) Home {
	if l := h.beginLook(a); l != nil {
		timer := time.NewTimer(time.Until(l.deadline))
		defer timer.Stop()
		select {
		case <-l.done:
			return l.home
		case <-timer.C:
		}
	}
	return Home{Missing: a.Home + " does not answer"}
}

// beginLook returns the look that is under way, or a new one; nil: too many hang.
func (h *Homes) beginLook(a *unixaccount.Account) *look {
	h.mu.Lock()
	defer h.mu.Unlock()
	if l := h.underWay[a.Name]; l != nil {
		return l
	}
	hung := 0
	for _, l := range h.underWay {
		if !time.Now().Before(l.deadline) {
			hung++
		}
	}
	if hung >= maxHungLooks {
		return nil
	}
	l := &look{deadline: time.Now().Add(lookTimeout), done: make(chan struct{})}
	h.underWay[a.Name] = l
	go func() {
		l.home = h.inspect(a)
		h.mu.Lock()
		defer h.mu.Unlock()
		delete(h.underWay, a.Name)
		h.wasSeen[a.Name] = h.wasSeen[a.Name] || l.home.IsPresent
		close(l.done)
	}()
	return l
}

func (h *Homes) hasSeen(account string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.wasSeen[account]
}

// inspectHome may block for ever.
func inspectHome(a *unixaccount.Account) (home Home) {
	if !filepath.IsAbs(a.Home) {
		return home
	}
	rights := &filerights.Rights{UID: a.UID, GID: a.GID, Groups: a.Groups}
	rights.Try(func() {
		info, err := os.Stat(a.Home + "/.") // a stat of the mount point itself would not wake an automounter
		home = judgeHome(a.Home, err == nil && isBareMountPoint(a.Home, info), err)
	})
	return home
}

// judgeHome interprets the error of a stat.
func judgeHome(path string, isBare bool, err error) Home {
	switch {
	case isBare:
		return Home{Missing: path + " is only an empty directory of root"}
	case err == nil:
		return Home{IsPresent: true}
	case errors.Is(err, fs.ErrPermission), errors.Is(err, errKeyExpired): // as with Kerberos, whose ticket only the task may have
		return Home{}
	case errors.Is(err, fs.ErrNotExist):
		return Home{Missing: path + " does not exist"}
	}
	return Home{Missing: fmt.Sprintf("%s cannot be reached (%v)", path, errors.Unwrap(err))}
}

// errKeyExpired is EKEYEXPIRED of Linux.
const errKeyExpired = syscall.Errno(127)

// isBareMountPoint recognizes what is left of a home that is a file system of its own, and is not mounted.
func isBareMountPoint(path string, info fs.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	isOnlyRoots := ok && stat.Uid == 0 && info.Mode()&0o022 == 0
	if !isOnlyRoots {
		return false
	}
	dir, err := os.Open(path)
	if err != nil {
		return false
	}
	defer dir.Close()
	_, err = dir.Readdirnames(1)
	return errors.Is(err, io.EOF)
}
