// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"os"
	"runtime"

	"github.com/volley-batch/volley/cmd/internal/companion"
	"github.com/volley-batch/volley/cmd/internal/detached"
	"github.com/volley-batch/volley/cmd/internal/folder"
	"github.com/volley-batch/volley/internal/job/batchstep"
	"github.com/volley-batch/volley/internal/job/visit"
	_ "github.com/volley-batch/volley/internal/sys/firstgc" // short commands end before they collect garbage
	"github.com/volley-batch/volley/internal/sys/proxyenv"
	tasks "github.com/volley-batch/volley/worker/runner"
)

// The main thread is reserved for the orphaned processes of tasks.
func init() { runtime.LockOSThread() }

func main() {
	tasks.KeepFirstThread()
	exit := make(chan int)
	go func() { exit <- mainExit() }()
	os.Exit(<-exit)
}

// mainExit is main for tests, which have their own way to exit.
func mainExit() int {
	if name, args, ok := findSlurmCommand(os.Args); ok {
		return slurmMain(name, args)
	}
	if len(os.Args) > 1 && os.Args[1] == batchstep.Command {
		return batchstep.Main(os.Args[2:])
	}
	batchstep.LeaveTempDir()
	if len(os.Args) > 1 && os.Args[1] == supervisorName {
		return supervisorMain(os.Args[2:])
	}
	if len(os.Args) == 3 && os.Args[1] == visit.Command {
		return visitMain(os.Args[2])
	}
	if len(os.Args) > 1 && os.Args[1] == rshName {
		return rshMain(os.Args[2:], os.Stdin, os.Stdout, os.Stderr, os.Getenv)
	}
	if len(os.Args) > 1 && os.Args[1] == folder.BackgroundCommand {
		return backgroundMain(os.Args[2:])
	}
	if len(os.Args) > 1 && os.Args[1] == tasks.WrapperCommand {
		return tasks.WrapperMain(os.Args[2:], os.Stderr)
	}
	if len(os.Args) > 1 && os.Args[1] == companion.Command {
		return companion.Main(os.Args[2:], companionPrograms)
	}
	proxiedEnv := proxyenv.UndoInProcess()
	a := newApp()
	a.proxiedEnv = proxiedEnv
	if restarted() {
		a.signals.enableRestartOnHangup()
	}
	ctx, stop := a.signals.interruptible(context.Background())
	defer stop()
	if len(os.Args) > 2 && os.Args[1] == detached.Command {
		return detachedMain(ctx, os.Args[2])
	}
	if len(os.Args) > 2 && os.Args[1] == scriptName {
		return executeForScript(ctx, a, os.Args[2:])
	}
	a.out, a.err = makeInterruptible(os.Stdout, ctx.Done()), a.signals.stderr
	status := execute(ctx, a, os.Args[1:])
	if isCutShort(a.out) {
		return exitInterrupted
	}
	return status
}
