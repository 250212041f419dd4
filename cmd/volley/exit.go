// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/folder"
	"github.com/volley-batch/volley/cmd/internal/launch"
	"github.com/volley-batch/volley/cmd/internal/submit"
	"github.com/volley-batch/volley/coordinator/journal"
	"github.com/volley-batch/volley/internal/aws/awsquery"
)

// The exit statuses of every command.
const (
	exitOK          = 0
	exitFailed      = 1
	exitUsage       = 2
	exitUnreachable = 3
	exitNotFound    = 4
	exitRefused     = 5
	exitInterrupted = 130
)

// exitMisconfigured takes the place of exitUsage for a server under systemd whose flags or configuration
// are wrong, so that its unit is not restarted. Status 2 cannot say that: it is also that of a panic and of
// a full disk. systemd calls it CONFIG (systemd 252, systemd.exec(5), "BSD Exit Codes").
const exitMisconfigured = 78

// exitTexts describe the exit statuses.
var exitTexts = []struct {
	status int
	text   string
}{
	{exitOK, "all succeeded"},
	{exitFailed, "some task failed"},
	{exitUsage, "usage or file error"},
	{exitUnreachable, "coordinator unreachable, or stopped by its machine: disk full, state damaged"},
	{exitNotFound, "not found"},
	{exitRefused, "refused: permission, limit or conflict"},
	{exitInterrupted, "interrupted"},
}

// exitStatuses lists the possible exit statuses of each command.
var exitStatuses = func() map[string][]int {
	asks := []int{exitOK, exitUsage, exitUnreachable, exitRefused, exitInterrupted}
	ofJob := append([]int{exitNotFound}, asks...)
	asksAWS := []int{exitOK, exitUsage, exitRefused, exitInterrupted}
	ofFolder := []int{exitOK, exitUsage, exitNotFound, exitInterrupted}
	runs := append([]int{exitFailed}, ofJob...)
	return map[string][]int{
		"volley": runs, "run": runs, "sweep": runs, "map": runs, "wait": runs, "bench": append([]int{exitFailed}, asks...),
		"submit": ofJob, "ls": ofJob, "show": ofJob, "logs": ofJob, "events": ofJob, "cancel": ofJob, "rerun": ofJob, "rm": ofJob, "why": ofJob, "results": ofJob,
		"doctor": {exitOK, exitFailed, exitUsage, exitUnreachable, exitInterrupted}, "node": ofJob, "node drain": ofJob, "node preempt": ofJob, "node resume": ofJob, "node rm": ofJob,
		"mark": ofJob, "event": ofJob, "event send": ofJob, "get": ofJob, "compare": ofJob, "gpu": ofJob, "gpu ls": ofJob, "gpu cordon": ofJob, "gpu uncordon": ofJob, "top": ofJob, "console": ofJob,
		"hold": ofJob, "release": ofJob, "update": ofJob,
		"shell": ofJob, "pin": ofJob, "unpin": ofJob, "du": asks, "usage": asks,
		"table": ofFolder, "table show": ofFolder, "table restore": ofFolder, "table compact": {exitOK, exitUsage, exitNotFound, exitRefused, exitInterrupted},
		"image": ofJob, "image ls": asks, "image pull": asks, "image load": asks, "image rm": ofJob,
		"definition": ofJob, "definition register": asks, "definition ls": asks, "definition show": ofJob, "definition deregister": ofJob,
		"schedule": ofJob, "schedule create": asks, "schedule ls": asks, "schedule show": ofJob, "schedule next": ofJob, "schedule pause": ofJob, "schedule resume": ofJob, "schedule run": ofJob, "schedule rm": ofJob,
		"queue": ofJob, "queue ls": asks, "queue show": asks, "queue set": asks, "queue rm": ofJob,
		"pool": ofJob, "pool create": asks, "pool ls": asks, "pool show": ofJob, "pool set": ofJob, "pool resume": ofJob, "pool simulate": {exitOK, exitUsage, exitInterrupted}, "pool rm": ofJob,
		"kubernetes-secret": asks,
		"notify":            ofJob, "notify create": asks, "notify ls": asks, "notify test": ofJob, "notify rm": ofJob,
		"ec2": asksAWS, "ec2 show": asksAWS, "ec2 remove": asksAWS,
		"share": ofJob, "share ls": asks, "share set": asks, "share rm": ofJob, "share import": asks,
		"quota": ofJob, "quota ls": asks, "quota set": asks, "quota rm": ofJob, "cluster": asks, "cluster show": asks, "cluster set": asks,
		"limit": ofJob, "limit create": asks, "limit ls": asks, "limit show": ofJob, "limit set": ofJob, "limit pause": ofJob, "limit resume": ofJob, "limit delete": ofJob, "limit forget": ofJob,
		"limit acquire": {exitOK, exitUsage, exitUnreachable, exitRefused, exitInterrupted}, "limit run": {exitOK, exitUsage, exitUnreachable, exitRefused, exitInterrupted},
		"checkpoint": ofJob, "checkpoint ls": ofJob, "checkpoint get": ofJob, "checkpoint pin": ofJob, "checkpoint rm": ofJob, "checkpoint fork": ofJob, "checkpoint gc": asks,
		"checkpoint commit": {exitOK, exitUsage, exitUnreachable, exitRefused, exitInterrupted},
		"login":             asks, "context": {exitOK, exitUsage, exitNotFound}, "context ls": {exitOK, exitUsage}, "context use": {exitOK, exitUsage, exitNotFound}, "context rm": {exitOK, exitUsage, exitNotFound},
		"token": ofJob, "token create": asks, "token ls": asks, "token revoke": ofJob, "identity": asks, "identity ls": asks, "identity revoke": asks,
		"identity bind": asks, "identity unbind": asks,
		"audit": {exitOK, exitUsage, exitNotFound}, "audit verify": {exitOK, exitFailed, exitUsage, exitNotFound}, "audit show": {exitOK, exitUsage, exitNotFound},
		"aws": ofJob, "aws env": asks, "aws show": asks, "aws set": ofJob, "aws apply": ofJob, "aws stacks": ofJob, "aws key": ofJob, "key create": asks, "key ls": asks, "key revoke": ofJob,
		"attach": ofJob, "recall": asks, "nodes": asks, "coordinator": asks, "worker": asks, "dev": asks, "version": {exitOK, exitUsage},
		"init": {exitOK, exitUsage}, "schema": {exitOK, exitUsage}, "slurm": {exitOK, exitUsage, exitRefused}, "slurm install": {exitOK, exitUsage, exitRefused},
	}
}()

// exitHelp returns the EXIT STATUS section of a command's help.
func exitHelp(command string) string {
	can := exitStatuses[command]
	b := &strings.Builder{}
	b.WriteString("\nEXIT STATUS\n")
	for _, e := range exitTexts {
		if !slices.Contains(can, e.status) {
			continue
		}
		if e.status == exitOK && !slices.Contains(can, exitFailed) {
			e.text = "done"
		}
		if command == "doctor" {
			e.text = strings.NewReplacer("all succeeded", "no check failed", "some task failed", "a check failed", "coordinator unreachable", "no such state directory").Replace(e.text)
		}
		fmt.Fprintf(b, "  %-3d  %s\n", e.status, e.text)
	}
	return b.String()
}

var (
	// errTaskFailed sets the exit status; the details are already printed.
	errTaskFailed = errors.New("some task failed")
	// errInterrupted is the cause of a context that a signal ended.
	errInterrupted = errors.New("interrupted")
)

// usageError is a mistake on the command line.
type usageError struct {
	err error
	// command is the one whose -h the error points to.
	command string
}

func (e *usageError) Error() string { return e.err.Error() }
func (e *usageError) Unwrap() error { return e.err }

func usagef(format string, args ...any) error {
	return &usageError{err: fmt.Errorf(format, args...)}
}

// exitStatus is the one place where errors become exit statuses.
func exitStatus(ctx context.Context, err error) int {
	if e, ok := errors.AsType[*commandExit](err); ok {
		return e.status
	}
	if _, ok := errors.AsType[*submit.WarningsError](err); ok { // also while the folder is being opened
		return exitUsage
	}
	if _, ok := errors.AsType[*launch.NeverStartsError](err); ok {
		return exitFailed
	}
	switch {
	case err == nil:
		return exitOK
	case errors.Is(err, errTaskFailed):
		return exitFailed
	case errors.Is(err, errDeclined), awsquery.MissingPermission(err) != "":
		return exitRefused
	case errors.Is(err, errInterrupted), errors.Is(err, context.Canceled) && errors.Is(context.Cause(ctx), errInterrupted):
		return exitInterrupted
	}
	if folder.IsServerFailure(err) || errors.Is(err, journal.ErrFailed) || errors.Is(err, journal.ErrCorrupt) {
		return exitUnreachable
	}
	if _, ok := errors.AsType[*client.Error](err); !ok {
		return exitUsage // flags, files, pipes
	}
	switch client.Kind(err) {
	case client.Unreachable:
		return exitUnreachable
	case client.NotFound:
		return exitNotFound
	case client.Refused, client.Unauthenticated, client.Internal:
		return exitRefused
	}
	return exitUsage
}

// configError is a mistake in what a flag names, such as a file. Unlike a usageError it does not point to --help.
type configError struct{ error }

func (e *configError) Unwrap() error { return e.error }

// serviceStatus returns the status with which a command exits in place of status, which is that of err.
func serviceStatus(command string, getenv func(string) string, status int, err error) int {
	if status != exitUsage || command != "volley worker" && command != "volley coordinator" || getenv("NOTIFY_SOCKET") == "" {
		return status
	}
	_, isUsage := errors.AsType[*usageError](err)
	_, isConfig := errors.AsType[*configError](err)
	_, isInvalid := errors.AsType[*client.Error](err) // by its status: a bad address or token
	if isUsage || isConfig || isInvalid {
		return exitMisconfigured
	}
	return status
}

// reportedError wraps an error that has already been printed.
type reportedError struct{ error }

func (e *reportedError) Unwrap() error { return e.error }

// commandExit is the exit status of a command that was run for the user.
type commandExit struct{ status int }

func (e *commandExit) Error() string { return fmt.Sprintf("exit status %d", e.status) }

func refusedf(format string, args ...any) error {
	return &client.Error{Kind: client.Refused, Msg: fmt.Sprintf(format, args...)}
}
