// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/client"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// hasEdition goes by one of the edition's keys, since a stored job has only those. -d sets it too.
func hasEdition(spec *volleyv1.JobSpec) bool { return spec.GetProvenance().GetStartsAtSubmit() }

// mayCompleteLine reports whether a command may supply what its line leaves out about a job. A script for an earlier
// release may rely on the refusal, as in `volley results $ID` after a failed submit.
func mayCompleteLine(ctx context.Context, s *session, id string) bool {
	if isTypedAtPrompt() {
		return true
	}
	d, _ := s.Job(ctx, client.Ref{ID: id}) // in doubt, the refusal stays
	return hasEdition(d.GetSpec())
}

// isTypedAtPrompt is false within a script, even one that has a terminal: only an interactive shell gives the terminal to
// a process group other than its own.
func isTypedAtPrompt() bool {
	// Shells put the program that they start into $_. It is another after a script's `exec`, which keeps the group.
	if filepath.Base(os.Getenv("_")) != filepath.Base(os.Args[0]) {
		return false
	}
	terminal, err := os.Open("/dev/tty")
	if err != nil {
		return false
	}
	defer terminal.Close() // opened for reading
	foreground, _ := unix.IoctlGetInt(int(terminal.Fd()), unix.TIOCGPGRP)
	parentGroup, _ := unix.Getpgid(os.Getppid())
	parentSession, _ := unix.Getsid(os.Getppid())
	ownSession, _ := unix.Getsid(0)
	return foreground == unix.Getpgrp() && foreground != parentGroup && ownSession == parentSession
}
