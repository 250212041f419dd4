// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/jobwarnings"
	"github.com/volley-batch/volley/cmd/internal/launch"
	"github.com/volley-batch/volley/cmd/internal/submit"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/terminal"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// readJobWarnings returns the warnings of a stored job, which are the same for run, wait, show and why.
func readJobWarnings(ctx context.Context, s *session, d *volleyv1.JobDetail) []*volleyv1.Finding {
	reader := jobwarnings.Reader{
		Client: s.Client,
		IsOwn: func(job *volleyv1.Job) bool {
			me, err := s.CertifiedUser(ctx)
			return err == nil && isOwnJob(me, job)
		},
	}
	e, _ := s.Explain(ctx, client.Ref{ID: d.GetJob().GetId()}) // the others are of use without it
	return finding.InLanguage(finding.LanguageOf(d.GetSpec()), reader.Read(ctx, d, e))
}

// readWarningsForConsole is readJobWarnings for a console, which has only a client.
func readWarningsForConsole(ctx context.Context, c *client.Client, d *volleyv1.JobDetail, e *volleyv1.ExplainJobResponse) []*volleyv1.Finding {
	reader := jobwarnings.Reader{
		Client: c,
		IsOwn: func(job *volleyv1.Job) bool {
			me, err := c.WhoAmI(ctx)
			return err == nil && (me.GetLocal() || isOwnJob(me.GetIdentity(), job))
		},
	}
	return reader.Read(ctx, d, e)
}

// completeWarnings gives a job that a watch has told of all its warnings. hasRestored says that this command has made
// the copies which nodes could not, or has said why not.
func completeWarnings(ctx context.Context, s *session, job *volleyv1.Job, hasRestored bool) {
	if d, err := s.Job(ctx, client.Ref{ID: job.GetId()}); err == nil { // the job has ended either way
		job.Warnings = readJobWarnings(ctx, s, d)
	}
	job.Warnings = slices.DeleteFunc(job.Warnings, func(f *volleyv1.Finding) bool {
		return hasRestored && finding.OutputsNotCopied.Is(f) && !finding.IsError(f)
	})
}

// useLanguageOf spells remedies as flags if the job is made of flags.
func useLanguageOf(a *app, from *launch.Source) {
	if a.script == nil && !from.IsFile() {
		a.warnings.Language = finding.Command
	}
}

// printWarnings is app.showWarnings for another stream. What would be discarded does not count as shown.
func printWarnings(a *app, w io.Writer, list ...*volleyv1.Finding) {
	if w != io.Discard {
		fmt.Fprint(w, terminal.Layout{Style: a.style(w)}.Lines(a.takeWarnings("", list)))
	}
}

// showWarningsOfJob is app.showWarnings for findings to which the rules of their job were not applied yet.
func showWarningsOfJob(a *app, spec *volleyv1.JobSpec, list ...*volleyv1.Finding) {
	a.showWarnings(finding.ApplyRules(spec.GetWarningRules(), list)...)
}

func withoutHints(list []*volleyv1.Finding) []*volleyv1.Finding {
	return slices.DeleteFunc(slices.Clone(list), func(f *volleyv1.Finding) bool { return f.GetSeverity() == finding.Info })
}

// warningsForJSON unites the lists. It leaves out the lines of job files, which may have secrets.
func warningsForJSON(a *app, lists ...[]*volleyv1.Finding) []*volleyv1.Finding {
	united := finding.Unite(lists...)
	for _, f := range united {
		if f.GetPosition() != nil {
			f.Position.Source = ""
		}
	}
	return finding.InLanguage(a.warnings.Language, united)
}

// warningsField has the list, and all else that the command has shown.
func warningsField(a *app, list []*volleyv1.Finding) render.Field {
	objects := []any{}
	for _, f := range warningsForJSON(a, list, a.warnings.Shown("")) {
		objects = append(objects, render.Message(f))
	}
	return render.Field{Name: "warnings", Value: objects}
}

// reportRefusal shows the findings that have refused a job, also as JSON or YAML if the command prints that. It returns
// what is left to say.
func reportRefusal(a *app, refusal *submit.WarningsError) error {
	a.showWarnings(refusal.Errors...)
	if a.script != nil { // the text of an exception has to stand alone
		return errors.New(render.Clean(finding.Sentence(finding.InLanguage(a.warnings.Language, refusal.Errors)[0])) + "; " + refusal.HowToGoOn(finding.Python))
	}
	text := "the job is refused; " + refusal.HowToGoOn(a.warnings.Language)
	if format, _ := a.format(); format == render.FormatJSON || format == render.FormatYAML {
		_ = render.One(a.out, format, render.Object{{Name: "error", Value: text}, warningsField(a, nil)}) // stderr has it too
	}
	return errors.New(text)
}
