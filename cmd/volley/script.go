// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/launch"
	"github.com/volley-batch/volley/cmd/internal/progress"
	"github.com/volley-batch/volley/cmd/internal/script"
	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/image"
	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// scriptName is the first argument with which the Python package starts a command, or one of scriptOperations.
const scriptName = "script"

// scriptOperations are what scripts need beyond the commands.
var scriptOperations = map[string]func(ctx context.Context, a *app, args []string) error{
	"call":            callForScript,
	"describe":        describeForScript,
	"describe-target": describeTargetForScript,
	"run-sweep":       functionRun{}.run,
	"run-map":         functionRun{isMap: true, sendsRows: true}.run,
	"run-batches":     functionRun{isMap: true}.run,
	"run-calls":       functionRun{sendsOutput: true}.run,
}

// scriptLink is the script for which a command runs.
type scriptLink struct {
	*script.Link
	// onFollow, unless nil, is called when the command begins to follow a job, and finish before that ends.
	onFollow func(ctx context.Context, s *session, id string) (finish func(ended bool))
	words    script.Wording
	// versionParts are those of a function, or nil.
	versionParts []*volleyv1.VersionPart
	// mapsFunction says that the job is the map of a function. recordFiles is its jobfile.Options.RecordFiles.
	mapsFunction bool
	recordFiles  []string
	// keptColumns is jobfile.Options.KeptColumns.
	keptColumns *dataset.KeptColumns
}

// forLaunch returns nil if l is nil.
func (l *scriptLink) forLaunch() *launch.Script {
	if l == nil {
		return nil
	}
	return &launch.Script{MapsFunction: l.mapsFunction}
}

// translate puts a message into the script's terms. l may be nil.
func (l *scriptLink) translate(message string) string {
	if l == nil {
		return message
	}
	return l.words.Translate(message)
}

// formatDiagnostic leaves out positions in the job of a function, which its user has never seen. l may be nil.
func (l *scriptLink) formatDiagnostic(d jobfile.Diagnostic, colour bool) string {
	d.Hint = l.translate(d.Hint)
	if l == nil || !l.words.RunsFunction {
		return d.Format(colour)
	}
	return strings.TrimSuffix(l.translate(d.Message)+"; "+d.Hint, "; ")
}

// formatError is formatDiagnostic for any error.
func (l *scriptLink) formatError(err error) string {
	e, ok := errors.AsType[*jobfile.Error](err)
	if !ok {
		return l.translate(err.Error())
	}
	if !l.words.RunsFunction {
		return err.Error()
	}
	var lines []string
	for _, d := range e.Diagnostics {
		lines = append(lines, l.formatDiagnostic(d, false))
	}
	return strings.Join(lines, "\n")
}

// warnOfDoubleWork tells of work that runs twice, which alone does not make a script print the plan.
func (l *scriptLink) warnOfDoubleWork(p *volleyv1.PlanJobResponse) {
	if n := p.GetRecords().GetInProgress(); n > 0 && !p.GetSameWork() {
		l.Send("stderr", fmt.Sprintf("warning: job %s also runs %s of this map; if its script is gone, end it with `volley cancel --terminate %[1]s`\n",
			p.GetLiveJobId(), render.Plural(n, "record")))
	}
}

// sendOwnFailure tells what has gone wrong with an ended job, apart from its tasks and records. restoreErr is that of its outputs.
func (l *scriptLink) sendOwnFailure(job *volleyv1.Job, restoreErr error) {
	reason, records := job.GetCompanionError(), job.GetRecords()
	recordsExplain := records.GetFailed() > 0 && records.GetReused()+records.GetDone()+records.GetFailed() >= records.GetTotal()
	switch {
	case restoreErr != nil:
		reason = restoreErr.Error()
	case l.mapsFunction && job.GetState() == volleyv1.JobState_JOB_STATE_FAILED && !recordsExplain:
		reason = cmp.Or(reason, job.GetStatusReason(), "records are left undone")
	}
	if reason != "" {
		l.Send("ownFailure", l.translate(render.Clean(reason)))
	}
}

// sendFinished tells that all rows are sent and all outputs restored. A script shows only the warnings of the summary,
// so it is first told of files that nothing keeps.
func (l *scriptLink) sendFinished(r *progress.Report) {
	if r.Files != "" && r.Outputs == "" { // the summary warns of files that get lost
		l.Send("stderr", r.Job.GetName()+" wrote files in "+render.Clean(r.Files)+`. Name them in outputs to keep them, or set workdir to "." to write here`+"\n")
	}
	l.Send("finished", true)
}

// executeForScript is execute with JSON lines in place of the standard streams.
func executeForScript(ctx context.Context, a *app, args []string) int {
	surviveClosedPipes() // to stop the tasks of a killed script
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	link, err := script.Open(a.in, a.out, func() { cancel(errInterrupted) })
	if err != nil {
		a.printError(a.err, exitUsage, err)
		return exitUsage
	}
	a.script = &scriptLink{Link: link}
	a.in, a.out, a.err = strings.NewReader(link.Input), link.Writer("stdout"), link.Writer("stderr")
	operation := scriptOperations[args[0]]
	if operation == nil {
		return execute(ctx, a, args)
	}
	err = operation(image.WithPauseNote(ctx, func(note string) { link.Send("stderr", note+"\n") }), a, args[1:])
	status := exitStatus(ctx, err)
	if err != nil {
		a.printError(a.err, status, err)
	}
	return status
}

// callForScript runs a command, and sends its "output" in base64.
func callForScript(ctx context.Context, a *app, args []string) error {
	var output, messages bytes.Buffer
	a.out = &output
	a.err = &messages
	if len(args) > 0 && args[0] == "logs" { // its stderr is the tasks'
		a.err = &output
	}
	root := newRootCommand(a, args...)
	root.SetArgs(args)
	err := root.ExecuteContext(ctx)
	a.script.Send("stderr", messages.String())
	a.script.Send("output", output.Bytes())
	return err
}

// describeForScript sends the progress of jobs once.
func describeForScript(ctx context.Context, a *app, names []string) error {
	return a.withSession(ctx, func(s *session) error {
		ids, err := resolveJobIDs(ctx, s, a.err, "job", names)
		for _, id := range ids {
			d, err := s.Job(ctx, client.Ref{ID: id})
			if err != nil {
				return err
			}
			state := progress.State{Job: d.GetJob(), Curves: progress.RunningCurves(ctx, s.Client, d.GetJob())}
			script.NewView(a.script.Link).Update(state, time.Now())
		}
		return err
	})
}
