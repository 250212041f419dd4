// SPDX-License-Identifier: Apache-2.0

package runlock

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/gofrs/flock"
)

// Folder has the locks for the jobs of one coordinator.
type Folder string

// Hold marks a job as this process's until release. createdAt tells it from a job with the same id after a restore.
func (f Folder) Hold(id string, createdAt int64) (release func(), err error) {
	if err := os.MkdirAll(string(f), 0o700); err != nil {
		return nil, err
	}
	// It gets its name once it is locked, or it would look abandoned.
	path := filepath.Join(string(f), fmt.Sprintf("%s-%d", id, createdAt))
	lock := flock.New(filepath.Join(string(f), "new-"+id), flock.SetFlag(os.O_CREATE|os.O_RDWR), flock.SetPermissions(0o600))
	if err := lock.Lock(); err != nil {
		return nil, err
	}
	release = func() {
		_ = os.Remove(path)
		_ = lock.Close()
	}
	if err := os.Rename(lock.Path(), path); err != nil {
		release()
		return nil, err
	}
	return release, nil
}

// VisitAbandoned calls visit for each job whose process has died. The job is forgotten if visit returns true.
func (f Folder) VisitAbandoned(visit func(id string, createdAt int64) (isSettled bool)) {
	files, _ := os.ReadDir(string(f)) // it is missing until a job is held
	for _, file := range files {
		var id, createdAt int64
		if _, err := fmt.Sscanf(file.Name(), "%d-%d", &id, &createdAt); err != nil || file.Name() != fmt.Sprintf("%d-%d", id, createdAt) {
			continue
		}
		if info, err := file.Info(); err != nil || info.Size() > 0 { // a lock is empty
			continue
		}
		lock := flock.New(filepath.Join(string(f), file.Name()), flock.SetFlag(os.O_RDWR))
		isFree, _ := lock.TryRLock() // in doubt, the job goes on
		isSettled := isFree && visit(strconv.FormatInt(id, 10), createdAt)
		if isSettled {
			_ = os.Remove(lock.Path())
		}
		_ = lock.Close()
	}
}
