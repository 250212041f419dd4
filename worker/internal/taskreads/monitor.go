// SPDX-License-Identifier: Apache-2.0

package taskreads

import (
	"path/filepath"

	"github.com/volley-batch/volley/internal/sys/lazy"
)

// Monitor has what the observers of a worker share.
type Monitor struct {
	// Dir gets the hook and its logs. Tasks must be able to enter it, and those of other users not to list it.
	Dir string
	// DataDir is the worker's own. Nothing in it is a user's file, except in the task's directory.
	DataDir string
	// CacheDir has the inputs and environments of jobs, and counts as a part of DataDir. It may be empty.
	CacheDir string

	watch folderWatch
	hook  lazy.Value[struct{}] // made by installing it
}

// subscriber collects the opens in the folders of one Observer.
type subscriber struct {
	job       *Recorder
	watches   []folderAt
	opened    map[openEvent]bool
	hasMissed bool
}

// folderKey is how events name a folder: by the id that fanotify gives it, or else by a watch of inotify.
type folderKey struct {
	id    string
	watch int
}

// folderAt is a watched folder, with the path that it had at first.
type folderAt struct {
	key folderKey
	dir string
}

type openEvent struct {
	name     string
	isFolder bool
	// isShared says that a task of another job ran in the folder too.
	isShared bool
}

// SetSupervisor names a second process whose opens are the worker's own. pid returns 0 while there is none. Call it
// before NewObserver.
func (m *Monitor) SetSupervisor(pid func() int) { m.watch.supervisorPID = pid }

// NewObserver returns an observer for the tasks of a job in one slot. The caller closes it.
func (m *Monitor) NewObserver(job *Recorder) *Observer {
	o := &Observer{monitor: m, job: job, opens: subscriber{job: job}}
	if job.spec.GetProvenance().GetTracking().GetPython() {
		_, err := m.hook.Get(func() (struct{}, error) { return struct{}{}, installHook(m.hookDir()) })
		if err == nil {
			o.log, _ = createHookLog(m.Dir) // without one, the record has a gap
		}
	}
	return o
}

func (m *Monitor) hookDir() string { return filepath.Join(m.Dir, "python") }

// Close ends all watches.
func (m *Monitor) Close() { m.watch.close() }
