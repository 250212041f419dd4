// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"log/slog"
	"os"

	"github.com/volley-batch/volley/worker/executor"
)

// supervisorName is the first argument of the process that a worker starts for its tasks. It
// bypasses cobra: users never start it, and the signal handling of commands does not apply to it.
const supervisorName = "supervisor"

// supervisorMain runs a worker's supervisor, which logs to a file in its directory.
func supervisorMain(args []string) int {
	if err := executor.Supervise(args, version()); err != nil {
		fmt.Fprintln(os.Stderr, "volley:", err)
		return 1
	}
	return 0
}

// supervisorCommand returns the command line that starts this program as a supervisor.
func supervisorCommand() ([]string, error) {
	path, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("path of this program: %w", err)
	}
	return []string{path, supervisorName}, nil
}

// notifyServiceManager notifies systemd, if it started this process.
func notifyServiceManager(log *slog.Logger, what func() error) {
	if err := what(); err != nil {
		log.Warn("cannot notify the service manager", "error", err)
	}
}

// executablePath returns the path of this program, or is empty if it is unknown.
func executablePath() string {
	path, err := os.Executable()
	if err != nil {
		return ""
	}
	return path
}
