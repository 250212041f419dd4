// SPDX-License-Identifier: Apache-2.0

package folder

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/volley-batch/volley/embedded"
)

// tiesDir, in the user's queue, has an empty file for each folder from which sbatch has submitted to it.
const tiesDir = "folders"

// FindUserQueue returns the state directory that Slurm's commands use in folders without a .volley, since their users
// expect one queue. It is not ~/.volley, which `volley run` would find from every project. It need not exist.
func FindUserQueue() (string, error) {
	base := os.Getenv("XDG_STATE_HOME")
	if !filepath.IsAbs(base) {
		home, err := os.UserHomeDir()
		if err != nil {
			return "", fmt.Errorf("find the folder of the queue: %w", err)
		}
		base = filepath.Join(home, ".local", "state")
	}
	return filepath.Join(base, "volley", "slurm", embedded.DirName), nil
}

// locateTie returns the user's queue, and the file that ties the current directory to it.
func locateTie() (queue, tie string, err error) {
	queue, queueErr := FindUserQueue()
	dir, dirErr := os.Getwd()
	if err := errors.Join(queueErr, dirErr); err != nil {
		return "", "", err
	}
	dir, err = filepath.EvalSymlinks(dir)
	return queue, filepath.Join(queue, tiesDir, fmt.Sprintf("%.16x", sha256.Sum256([]byte(dir)))), err
}

// findTiedQueue returns the user's queue if the current directory is tied to it, and otherwise "". A .volley there that
// has had a coordinator wins. One that has only the list of delivered files does not.
func findTiedQueue() string {
	if _, err := os.Stat(filepath.Join(embedded.DirName, "lock")); !errors.Is(err, fs.ErrNotExist) {
		return ""
	}
	queue, tie, err := locateTie()
	if err == nil {
		_, err = os.Stat(tie)
	}
	if err != nil {
		return ""
	}
	return queue
}

// TieFolderToUserQueue makes all commands in the current directory use the user's queue, if the session does. A new
// .volley there would give the same ids, and so the same log files, to other jobs.
func (s *Session) TieFolderToUserQueue() error {
	queue, tie, err := locateTie()
	if err != nil || s.Dir() != queue {
		return nil //nolint:nilerr // without a home, the session has another directory
	}
	if err := os.MkdirAll(filepath.Dir(tie), 0o700); err != nil {
		return err
	}
	return os.WriteFile(tie, nil, 0o600)
}
