// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/output"
	"github.com/volley-batch/volley/worker/retention"
	"github.com/volley-batch/volley/worker/script"
	"github.com/volley-batch/volley/worker/stage"
	"github.com/volley-batch/volley/worker/workdir"
)

// FindWorkdir is workdir.Find below the data directory of a worker.
func FindWorkdir(data, job string, index uint64, attempt uint32) string {
	return workdir.Find(filepath.Join(data, workDir), job, index, attempt)
}

// HasOutput reports whether a task has ever run in the data directory.
func HasOutput(data string) bool {
	_, err := os.Stat(filepath.Join(data, outputDir))
	return err == nil
}

// MayHaveTasks reports whether tasks may have outlived the last worker of a data directory.
func MayHaveTasks(data string) bool {
	_, err := os.Stat(filepath.Join(data, runningName))
	return err == nil
}

// RemoveUnneeded removes the output and working directories of the jobs that unneeded returns from a data
// directory, which the caller has locked, and the cached files of all jobs. It does nothing
// if tasks may have outlived their worker.
func RemoveUnneeded(data string, unneeded func(jobs []uint64) []uint64) (err error) {
	if MayHaveTasks(data) {
		return nil
	}
	out, err := output.Open(filepath.Join(data, outputDir), output.Options{})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, out.Close()) }()
	cache, err := stage.Open(filepath.Join(data, blobsDir))
	if err == nil {
		err = errors.Join(cache.Sweep(time.Now()), stage.RemoveAll(ownCacheDir(data)))
	}
	return errors.Join(err, retention.RemoveUnneeded(out, filepath.Join(data, workDir), unneeded))
}

// chownLikeDir gives f to the owner of dir, if that is the user of a sandbox slot.
func chownLikeDir(f *os.File, dir string) error {
	if os.Geteuid() != 0 {
		return nil
	}
	info, err := os.Stat(dir)
	if err != nil {
		return err
	}
	st, ok := info.Sys().(*syscall.Stat_t)
	if !ok || st.Uid == 0 {
		return nil
	}
	return f.Chown(int(st.Uid), int(st.Gid))
}

// holdsOnly reports whether dir holds nothing but some names, links to inputs, and
// the file of records.
func holdsOnly(dir string, names []string, inputs []*volleyv1.Input) (bool, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return false, err
	}
	for _, e := range entries {
		ours := slices.Contains(names, e.Name()) || e.Name() == script.FileName || strings.HasPrefix(e.Name(), "records.") && e.Type().IsRegular()
		for _, in := range inputs {
			top, _, _ := strings.Cut(filepath.ToSlash(filepath.Clean(in.GetPath())), "/")
			ours = ours || e.Name() == top
		}
		if !ours {
			return false, nil
		}
	}
	return true, nil
}
