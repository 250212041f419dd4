// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"log/slog"
	"os"

	"github.com/volley-batch/volley/worker"
)

// supervisorName is the first argument of the process that a worker starts for
// its tasks. It is no command of the program: nobody starts it by hand, and the
// signals that end commands are not for it.
const supervisorName = "supervisor"

// supervisorMain is the supervisor of a worker. What it says goes to the log in its
// directory.
func supervisorMain(args []string) int {
	if err := worker.Supervise(args, version()); err != nil {
		fmt.Fprintln(os.Stderr, "volley:", err)
		return 1
	}
	return 0
}

// supervisorCommand starts this program as a supervisor.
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

// executablePath is the path of this program; empty: it is not known.
func executablePath() string {
	path, err := os.Executable()
	if err != nil {
		return ""
	}
	return path
}
