// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/sys/atomicfile"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// specStore keeps the specs of supervised jobs, one file each. The next agent needs them because the
// coordinator sends a spec only with a grant, and no grant for tasks that are already running. The spec of a job
// with one task is mostly in the record of that task instead, see Processes.saveSpec.
type specStore struct {
	dir string
	log *slog.Logger
}

func (s specStore) path(job uint64) string { return filepath.Join(s.dir, strconv.FormatUint(job, 10)) }

// save is called before the first task of the job starts.
func (s specStore) save(job uint64, encoded []byte) error {
	err := os.MkdirAll(s.dir, 0o700)
	if err == nil {
		err = atomicfile.WriteNoSync(s.path(job), encoded, 0o600) // useful only while its tasks run
	}
	if err != nil {
		return fmt.Errorf("save the spec of the job: %w", err)
	}
	return nil
}

func (s specStore) remove(job uint64) {
	if err := os.Remove(s.path(job)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.log.Warn("cannot remove the spec of a job", "job", job, "error", err)
	}
}

// load returns the jobs that are needed and can be read, and removes those that are not needed.
func (s specStore) load(needed func(job uint64) bool) (jobs []*volleyv1.WorkerJob, _ error) {
	entries, err := os.ReadDir(s.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("worker: %w", err)
	}
	for _, e := range entries {
		path := filepath.Join(s.dir, e.Name())
		number, err := strconv.ParseUint(e.Name(), 10, 64)
		isSpec := err == nil && path == s.path(number) && e.Type().IsRegular()
		if !isSpec && !atomicfile.IsTemporary(e.Name()) {
			continue
		}
		if !isSpec || !needed(number) {
			if err := os.Remove(path); err != nil {
				return nil, fmt.Errorf("worker: %w", err)
			}
			continue
		}
		b, err := os.ReadFile(path)
		m := &volleyv1.WorkerJob{}
		if err == nil {
			err = proto.Unmarshal(b, m)
		}
		if err != nil || m.GetJob() != number {
			s.log.Error("spec of a job cannot be read; its tasks are stopped and queued again", "job", number, "error", err)
			continue
		}
		jobs = append(jobs, m)
	}
	return jobs, nil
}
