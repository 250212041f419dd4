// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/volley-batch/volley/cmd/internal/launch"
	"github.com/volley-batch/volley/cmd/internal/progress"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const yesHelp = "with --on ec2: create what the account lacks and rent instances without asking"

// newLauncher returns a launcher whose notes and questions go to stderr.
func newLauncher(a *app) launch.Launcher {
	return launch.Launcher{Opener: opener(a), Input: a.in, Observer: launch.Observer{
		OnWarnings:  a.showWarnings,
		OnNote:      a.note,
		OnSupersede: func(old launch.Superseded) { printSuperseded(a.err, old) },
		OnLargeLayer: func(image string, bytes int64) {
			fmt.Fprintf(a.err, "storing %s of the image %s\n", render.Bytes(bytes), render.Clean(image))
		},
		OnTransfer: func(what string) (func(done, total int64), func()) {
			bar := progress.NewTransfer(a.err, a.terminal(a.err), what)
			return bar.Update, bar.Close
		},
		OnPoolTrial: func(pool *volleyv1.Pool) func(*volleyv1.TryPoolResponse) {
			note := noteSlowTrial(a, pool)
			return func(tried *volleyv1.TryPoolResponse) {
				note.Stop()
				printPoolPlan(a, a.err, tried)
			}
		},
		ConfirmEC2: func(ctx context.Context, setup fmt.Stringer, needsAnswer bool) error {
			fmt.Fprint(a.err, setup)
			return confirmAction(ctx, a, "Continue?", !needsAnswer, "--yes")
		},
	}}
}

func printSuperseded(w io.Writer, old launch.Superseded) {
	if len(old.DifferingSettings) > 0 {
		fmt.Fprintf(w, "the running tasks of job %s cannot be taken over, because these settings differ: %s\n", old.Job.GetId(), render.Clean(strings.Join(old.DifferingSettings, ", ")))
	}
	sequel := "resumes from there"
	if old.IsStartedOver {
		sequel = "ends it, and starts over"
	}
	fmt.Fprintf(w, "job %s of the same name had not ended, %s: this run %s\n", old.Job.GetId(), doneText(old.Job), sequel)
}

// closeLaunch closes a launch, and updates the command's error. It prints that before a wait for other commands.
func closeLaunch(ctx context.Context, a *app, l *launch.Launch, err *error) {
	l.Close(ctx, err, launch.Closing{
		OnEndingMachines: func() { a.signals.stopsInOrder.Store(true) },
		OnWaitForOthers: func() {
			if *err != nil && !errors.Is(*err, errTaskFailed) {
				a.printError(a.err, exitStatus(ctx, *err), *err)
				*err = &reportedError{*err}
			}
		},
	})
}
