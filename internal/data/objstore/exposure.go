// SPDX-License-Identifier: Apache-2.0

package objstore

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"
)

// exposureTimeout is how long a file server has to answer.
const exposureTimeout = time.Second

// ExposureChecker finds stores that every user of this machine can enter. The zero value is ready, and it is safe for
// concurrent use.
type ExposureChecker struct {
	mu    sync.Mutex
	check *exposureCheck // the one that is running, or nil
}

type exposureCheck struct {
	deadline time.Time
	done     chan struct{}
	modes    map[string]fs.FileMode // complete once done is closed
}

// FindOpen returns the modes of those directories that are open. It returns none while a file
// server hangs. Concurrent calls get the answer for the first one's directories, so that no blocked threads pile up.
func (c *ExposureChecker) FindOpen(dirs []string) map[string]fs.FileMode {
	check := c.joinCheck(dirs)
	select {
	case <-check.done:
		return check.modes
	case <-time.After(time.Until(check.deadline)):
		return nil
	}
}

func (c *ExposureChecker) joinCheck(dirs []string) *exposureCheck {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.check == nil {
		c.check = &exposureCheck{time.Now().Add(exposureTimeout), make(chan struct{}), map[string]fs.FileMode{}}
		go c.runCheck(c.check, slices.Compact(slices.Sorted(slices.Values(dirs))))
	}
	return c.check
}

func (c *ExposureChecker) runCheck(check *exposureCheck, dirs []string) {
	for _, dir := range dirs {
		if mode, isOpen := readExposure(dir); isOpen {
			check.modes[dir] = mode
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.check = nil
	close(check.done)
}

// readExposure takes access for the directory's group as intended. To pass through it is enough for others, since the
// names of its folders are known. What is no absolute path, such as a bucket's URL, is not open.
func readExposure(dir string) (mode fs.FileMode, isOpen bool) {
	if !filepath.IsAbs(dir) {
		return 0, false
	}
	dir, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return 0, false
	}
	for at := dir; at != filepath.Dir(at); at = filepath.Dir(at) {
		info, err := os.Stat(at)
		if err != nil || info.Mode()&0o001 == 0 {
			return 0, false
		}
		if at == dir {
			mode = info.Mode().Perm()
		}
	}
	return mode, true
}
