// SPDX-License-Identifier: Apache-2.0

package main

import (
	"os"
	"syscall"

	"github.com/spf13/pflag"

	"github.com/volley-batch/volley/worker/sandbox"
)

// sandboxOptions are the flags of the task sandbox.
type sandboxOptions struct {
	user          string
	allowMetadata bool
	processes     int
}

// sandboxHelp is part of the worker's help.
const sandboxHelp = `
A worker that runs as root sandboxes its tasks. Each slot has its own user, so tasks
can reach neither the worker nor each other. They get no route to the cloud's metadata
service, and a private /tmp, /var/tmp and /dev/shm, which are emptied for each task. Of
the machine's files there they can read those that their job names or maps over.
If jobs need an account's files, use --task-user.
Without root, tasks can read whatever the worker can. The active layers are logged at
start and shown in the node's label "sandbox". A job cannot weaken them. The ranks of one
multi-node job share their sandbox.`

func (o *sandboxOptions) register(f *pflag.FlagSet) {
	f.StringVar(&o.user, "task-user", "auto", "run tasks as this `user`: an account, FIRST-LAST for a range of free user ids, auto, or none to run them as the worker and without a sandbox")
	f.BoolVar(&o.allowMetadata, "allow-metadata", false, "let tasks reach the metadata service of the cloud, and so the credentials of this machine")
	f.IntVar(&o.processes, "task-processes", 4096, "maximum number of processes and threads of a sandboxed task")
}

func (o *sandboxOptions) options() (*sandbox.Options, error) {
	user, err := sandbox.ParseUser(o.user)
	if err != nil {
		return nil, usagef("--%w", err)
	}
	if o.processes < 1 {
		return nil, usagef("--task-processes %d: want a number from 1", o.processes)
	}
	return &sandbox.Options{User: user, AllowMetadata: o.allowMetadata, MaxProcesses: o.processes}, nil
}

// relaxUmaskForTasks lets task users reach the directories that this process creates for them, even if
// root has a umask of 027 or 077.
func relaxUmaskForTasks(o *sandbox.Options) {
	if switchesUser(o) {
		syscall.Umask(0o022)
	}
}

// switchesUser reports whether tasks run as other users than the worker.
func switchesUser(o *sandbox.Options) bool { return !o.User.None && os.Geteuid() == 0 }

// dataDirMode is the mode of the directories that a worker makes for its data. Without a mount namespace, as
// in a container, the users of tasks must pass through them.
func dataDirMode(o *sandbox.Options) os.FileMode {
	if switchesUser(o) {
		return 0o711
	}
	return 0o700
}
