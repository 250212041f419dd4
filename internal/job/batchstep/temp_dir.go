// SPDX-License-Identifier: Apache-2.0

package batchstep

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// tempVariables name the temporary folder of a task. Grid Engine, PBS and many sites of Slurm give each job its own, so
// scripts use fixed names in it, copy all of it, and clear it.
var tempVariables = []string{"TMPDIR", "SLURM_TMPDIR"}

const tempDirPrefix = "volley-task-"

// listTempDirs returns the places that a task's temporary folder can have, the best first. Its name is short, since
// programs make sockets there.
func listTempDirs(parent, token string) []string {
	name := tempDirPrefix + token[len(token)/2:]
	if filepath.IsAbs(parent) {
		return []string{filepath.Join(parent, name), filepath.Join("/tmp", name)}
	}
	return []string{filepath.Join("/tmp", name)}
}

// provideTempDir makes the task's temporary folder on this node, unless it is there or a real Slurm's holds. The step
// removes it.
func (t *taskSetup) provideTempDir() (err error) {
	if t.job.IsInSlurm {
		return nil
	}
	for _, dir := range listTempDirs(t.nodeEnv["TMPDIR"], t.task.Token) {
		if err = os.Mkdir(dir, 0o700); err == nil || errors.Is(err, os.ErrExist) {
			t.nodeEnv.set(dir, tempVariables...)
			return nil
		}
	}
	return fmt.Errorf("make a temporary folder: %w", err)
}

func removeTempDir(parent, token string) {
	for _, dir := range listTempDirs(parent, token) {
		_ = os.RemoveAll(dir) // what stays is in a folder for temporary files
	}
}

// LeaveTempDir gives this process the TMPDIR of the machine if a script has started it. The workers and jobs that it starts
// may outlive the script, and so its folder.
func LeaveTempDir() {
	if dir := os.Getenv("TMPDIR"); strings.HasPrefix(filepath.Base(dir), tempDirPrefix) {
		_ = os.Setenv("TMPDIR", filepath.Dir(dir)) // the name is valid
	}
}
