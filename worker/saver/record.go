// SPDX-License-Identifier: Apache-2.0

package saver

import (
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/volley-batch/volley/internal/sys/atomicfile"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	"github.com/volley-batch/volley/worker/checkpoint"
)

// unsavedRecord is what the next worker process needs to save the directory of a task if this one
// is killed. It is stored as JSON in recordDir.
type unsavedRecord struct {
	Cluster string `json:"cluster"`
	JobID   string `json:"jobId"`
	Index   uint64 `json:"index"`
	Attempt uint32 `json:"attempt"`
	Lease   uint64 `json:"lease"`
	// WorkDir is relative to Config.WorkRoot.
	WorkDir string `json:"dir"`
	// Spec is an encoded JobSpec with only its checkpoint, metric, sweep point and MultiNode.share_files.
	Spec []byte `json:"spec"`
	// Outputs is Task.Outputs.
	Outputs *Outputs `json:"outputs,omitempty"`
	// RestoredOutputs says that the task began with outputs from a checkpoint.
	RestoredOutputs bool `json:"restoredOutputs,omitempty"`
	// Excluded is what the checkpoints leave out; nil: nothing.
	Excluded *checkpoint.Exclusions `json:"excluded,omitempty"`
	// MultiNode is set for a rank 0 that saves for all ranks.
	MultiNode *MultiNode `json:"multiNode,omitempty"`
	// StartedMs is when the task was started, in Unix milliseconds. 0: it was not, and its directory
	// has only what came from the store.
	StartedMs int64 `json:"began"`
	// DiedMs is when the worker process that ran the task was last alive, in Unix milliseconds.
	// 0: it still is, or that is not known.
	DiedMs int64 `json:"died,omitempty"`
	// FileID identifies the file of the record. In a copy of the data directory it does not match,
	// and the task may still run in the original.
	FileID string `json:"file"`
}

// write does not sync: a power cut may damage the files of the task as well, and each start would
// wait for the disk.
func (u *unsavedRecord) write(path string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	f, err := atomicfile.Create(path, 0o600)
	if err != nil {
		return err
	}
	defer f.Discard()
	fi, err := f.Stat()
	if err == nil {
		u.FileID = atomicfile.ID(fi)
		err = json.NewEncoder(f).Encode(u)
	}
	if err == nil {
		err = f.CommitNoSync()
	}
	return err
}

// recordNameRE matches the names that Manager.taskPath gives.
var recordNameRE = lazyregexp.New(`^\d+\.\d+$`)

// readRecords reads the records of earlier processes, and removes those that cannot be used.
func readRecords(dir string, log *slog.Logger) (list []unsavedRecord, err error) {
	if err := atomicfile.RemoveLeftovers(dir); err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, e := range entries {
		if !recordNameRE.MatchString(e.Name()) {
			continue
		}
		path := filepath.Join(dir, e.Name())
		u, err := readRecord(path)
		if err != nil {
			log.Warn("checkpoint directory of a killed task is not saved; it stays in its working directory", "note", path, "error", err)
			_ = os.Remove(path)
			continue
		}
		list = append(list, u)
	}
	return list, nil
}

func readRecord(path string) (u unsavedRecord, err error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return u, err
	}
	if err := json.Unmarshal(b, &u); err != nil {
		return u, err
	}
	fi, err := os.Stat(path)
	switch {
	case err != nil:
		return u, err
	case u.FileID != atomicfile.ID(fi):
		return u, errors.New("its record was copied from another data directory")
	case u.Lease == 0 || !filepath.IsLocal(u.WorkDir):
		return u, errors.New("its record is damaged")
	}
	return u, nil
}
