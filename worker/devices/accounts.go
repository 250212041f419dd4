// SPDX-License-Identifier: Apache-2.0

package devices

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"slices"
	"sync"

	"github.com/volley-batch/volley/internal/sys/atomicfile"
	"github.com/volley-batch/volley/worker/gpu"
)

// maxAccountBytes bounds the file that is read.
const maxAccountBytes = 16 << 20

// accountFile keeps the GPU usage of running tasks for the worker process that adopts them. That process
// learns nothing of the last second before a crash, or of the time without a worker. The file is not
// synced: the tasks do not outlive the machine either.
type accountFile struct {
	monitor *gpu.Monitor
	path    string
	log     *slog.Logger
	wake    chan struct{}

	mu        sync.Mutex         // held while the file is written
	inherited []gpu.SavedAccount // from the process before, until the first write
	hasTasks  bool               // the file is not empty
	detached  bool               // the file belongs to the next process
	failed    bool               // the last write failed, and that has been logged
}

func openAccountFile(path string, monitor *gpu.Monitor, log *slog.Logger) *accountFile {
	f := &accountFile{monitor: monitor, path: path, log: log, wake: make(chan struct{}, 1)}
	st, err := os.Stat(path)
	if err == nil && st.Size() > maxAccountBytes {
		err = errors.New("the file is too large")
	}
	var b []byte
	if err == nil {
		b, err = os.ReadFile(path)
	}
	if err == nil {
		err = json.Unmarshal(b, &f.inherited)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		f.inherited = nil
		log.Warn("cannot read the earlier GPU usage of adopted tasks", "error", err)
	}
	f.hasTasks = len(f.inherited) > 0
	return f
}

func (f *accountFile) findInherited(key gpu.Key, attempt uint32) (gpu.SavedAccount, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	i := slices.IndexFunc(f.inherited, func(s gpu.SavedAccount) bool { return s.Key == key && s.Attempt == attempt })
	if i < 0 {
		return gpu.SavedAccount{}, false
	}
	return f.inherited[i], true
}

// writeSoon wakes writeLoop. It does not block.
func (f *accountFile) writeSoon() {
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

func (f *accountFile) writeLoop(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-f.wake:
			f.write(false)
		}
	}
}

// write replaces the file. After a write with last it does nothing, because the monitor then forgets the
// tasks that keep running, one by one.
func (f *accountFile) write(last bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.detached {
		return
	}
	f.detached = last
	accounts := f.monitor.Save([]gpu.SavedAccount{})
	if len(accounts) == 0 && !f.hasTasks {
		return
	}
	f.hasTasks, f.inherited = len(accounts) > 0, nil
	b, err := json.Marshal(accounts)
	if err == nil {
		err = atomicfile.WriteNoSync(f.path, b, 0o600)
	}
	if err != nil && !f.failed {
		f.log.Warn("cannot save the GPU usage of tasks for the next worker process", "error", err)
	}
	f.failed = err != nil
}
