// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/progress"
	"github.com/volley-batch/volley/internal/job/bill"
	"github.com/volley-batch/volley/internal/job/queuelimits"
	"github.com/volley-batch/volley/internal/text/failure"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func newWhyCommand(a *app) *cobra.Command {
	var stacks bool
	c := &cobra.Command{
		Use:   "why [JOB[:INDEX|#RANK] | FLOW.STEP]",
		Short: "Explain why a job waits or failed",
		Long: `Explain why a job or task is waiting and what would change that, or how it failed.
A chain of dependencies or steps is followed to what really runs, waits or has failed.
Tasks on a worker may wait too: for a store, a full disk or a paused site.

For a job that waits for room it estimates the next start, if enough is known of
how long tasks take. JSON and YAML also have the use of the job's user and group,
and who goes first.

For a job that seems to hang, --stacks shows the Python stacks of its tasks or
ranks, without disturbing them. Equal stacks are grouped, and the odd one is first.`,
		Example:           "  volley why 3\n  volley why 3:17\n  volley why 3 --stacks\n  volley why nightly.report",
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: completeTask(a, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if stacks {
				return runWhyStacks(cmd.Context(), a, args[0])
			}
			return runWhy(cmd.Context(), a, args[0])
		},
	}
	c.Flags().BoolVar(&stacks, "stacks", false, "show where each Python process is, and where silent attempts were")
	a.outputFlag(c, "table", "table, json or yaml")
	return defaultToNewestJobs(a, c, 1)
}

func runWhy(ctx context.Context, a *app, name string) error {
	format, err := a.format()
	if err != nil {
		return err
	}
	return a.withSession(ctx, func(s *session) error {
		ref, step, err := resolveStepOrJob(ctx, a, s, name)
		if err != nil {
			return err
		}
		e, err := s.Explain(ctx, ref)
		if err != nil {
			return err
		}
		if ref.Rank {
			readExampleAlone(ctx, s, e.GetFailure())
		}
		if format == render.FormatName {
			_, err = fmt.Fprintln(a.out, render.Enum(e.Tier))
			return err
		}
		d, err := s.Job(ctx, ref)
		if err != nil {
			return err
		}
		r := readWhyReport(ctx, s, ref, d, e)
		if format == render.FormatJSON || format == render.FormatYAML {
			completeCauses(ctx, s, e.GetFailure(), e.GetCause().GetExplanation().GetFailure())
			return render.One(a.out, format, render.Message(e))
		}
		if step != nil {
			fmt.Fprintf(a.out, "step %s  %s\n", render.Clean(name), render.Enum(step.GetState()))
			printReason(ctx, a, s, e)
			printRootCause(a.out, e)
			return nil
		}
		r.Told, _ = failure.LeadingCause(e)
		if r.Told == nil {
			r.Hint = failureHint(ctx, a.getenv, s, d.Job, d.Spec, e.Failures)
		}
		if err := printExplanation(ctx, a, s, ref, e, r, d.GetChild().GetStopped()); err != nil {
			return err
		}
		printRootCause(a.out, e)
		f := facts{style: a.outStyle()}
		if !ref.Child {
			addGPUUseFact(&f, d.GetJob())
		}
		if !ref.Child && d.GetJob().GetFlow() {
			if d.GetJob().GetBill().GetStoppedAtBudget() && d.GetJob().GetSummary() != nil {
				d.Job.Summary.Steps = nil // the reason names them, and tells those that were not run from those that failed
				f.add("bill", "%s", bill.DetailedText(d.GetJob().GetBill().GetTotal()))
			}
			f.rows = append(f.rows, render.SummaryLines(d.GetJob().GetSummary())...)
		}
		addQueueLimitsFact(&f, d)
		if addDefinitionFacts(&f, d); len(f.rows) > 0 {
			_, err = fmt.Fprintf(a.out, "\n%s", f.String())
		}
		return err
	})
}

// addQueueLimitsFact names the limits that may have ended a task, and that its user cannot find in the job file.
func addQueueLimitsFact(f *facts, d *volleyv1.JobDetail) {
	given := queuelimits.DescribeGiven(d.GetSpec())
	if given != "" && d.GetJob().GetCounts().GetFailed() > 0 {
		f.add("limits", "%s (from queue %s, since the job sets none)", given, render.Clean(d.GetSpec().GetQueue()))
	}
}

// readWhyReport gathers what an explanation lacks, and completes the warnings of e.
func readWhyReport(ctx context.Context, s *session, ref client.Ref, d *volleyv1.JobDetail, e *volleyv1.ExplainJobResponse) progress.Report {
	r := progress.Report{Job: d.Job, Table: d.Spec.GetResults(), Noun: progress.Noun(d.Spec), Failures: e.Failures}
	if isWholeJob := ref.String() == ref.ID; !isWholeJob {
		e.Warnings = finding.InLanguage(finding.LanguageOf(d.Spec), e.GetWarnings())
		return r
	}
	r.LastLines = readLastLines(ctx, s, d.Job, e.Failures)
	addFailedRecords(ctx, s, &r, d.Spec)
	e.Warnings = readJobWarnings(ctx, s, d)
	return r
}

// resolveStepOrJob looks for FLOW.STEP in the flow first: a job of that name may be of an earlier run. If no job
// explains the step, it returns the step, and its task in the flow.
func resolveStepOrJob(ctx context.Context, a *app, s *session, name string) (client.Ref, *volleyv1.StepStatus, error) {
	switch step, task := findStep(ctx, s, name); {
	case step == nil:
		ref, err := resolveJob(ctx, s, a.err, name)
		return ref, nil, err
	case step.GetJob() == nil, step.GetState() == volleyv1.StepState_STEP_STATE_WAITING, step.GetState() == volleyv1.StepState_STEP_STATE_SKIPPED:
		return task, step, nil
	default:
		return client.Ref{ID: step.GetJob().GetId()}, nil, nil
	}
}

// printReason begins an explanation: with the error if something has failed. more are facts about that.
func printReason(ctx context.Context, a *app, s *session, e *volleyv1.ExplainJobResponse, more ...[2]string) {
	c, isOfOther := failure.LeadingCause(e)
	if c == nil {
		printIndented(a.out, e.GetReason(), progress.StartText(e), e.GetRemedy())
		return
	}
	if isOfOther {
		c.Remedy = e.GetRemedy()
		more = [][2]string{{"effect", e.GetReason()}}
	}
	fmt.Fprint(a.out, tellCause(ctx, a, s, a.outStyle(), c, more...))
}

// printFlowReason is printReason for a whole flow, several steps of which may have failed, also while it runs.
func printFlowReason(ctx context.Context, a *app, s *session, id string, e *volleyv1.ExplainJobResponse) {
	flow, _ := s.Flow(ctx, id) // the explanation is of use without it
	others := slices.DeleteFunc(failedSteps(flow), func(step *volleyv1.StepStatus) bool {
		return step.GetFailure() == nil || step.GetName() == e.GetFailure().GetStep()
	})
	for _, step := range others {
		e.Reason = strings.Replace(e.GetReason(), " failed: "+step.GetReason(), " failed", 1)
	}
	printReason(ctx, a, s, e)
	if len(others) > 0 {
		fmt.Fprint(a.out, "\n", tellFailedSteps(ctx, a, s, a.outStyle(), id, others))
	}
}

// chooseExample is progress.ChooseExample for a job's own failure. It returns the facts that the cause lacks.
func chooseExample(r progress.Report, e *volleyv1.ExplainJobResponse) [][2]string {
	if r.Told == nil || r.Told != e.GetFailure() {
		return nil
	}
	var f facts
	if tasks := progress.ChooseExample(r); tasks > 0 {
		f.add("count", "%s with this error; the table has the others", render.Plural(tasks, "task"))
	}
	if r.Job.GetCancelled() && r.Job.GetCompanionError() == "" {
		f.add("effect", "%s", r.Job.GetStatusReason())
	}
	return f.rows
}

// printRootCause prints the end of the explanation's chain, unless it has none or printReason has told of it.
func printRootCause(w io.Writer, e *volleyv1.ExplainJobResponse) {
	if told, _ := failure.LeadingCause(e); told != nil || e.GetCause() == nil {
		return
	}
	fmt.Fprintf(w, "\nthe cause is %s\n", render.Cause(e.GetCause()))
	root := e.GetCause().GetExplanation()
	printIndented(w, progress.StartText(root), root.GetRemedy())
}

// printIndented leaves out empty lines.
func printIndented(w io.Writer, lines ...string) {
	for _, line := range lines {
		if line != "" {
			fmt.Fprintf(w, "  %s\n", render.Clean(line))
		}
	}
}

// printExplanation prints e, and what r has of the job beside it.
func printExplanation(ctx context.Context, a *app, s *session, ref client.Ref, e *volleyv1.ExplainJobResponse, r progress.Report, stopped *volleyv1.EarlyStop) error {
	st := a.outStyle()
	head := fmt.Sprintf("job %s  %s", ref, st.TaskState(&volleyv1.Child{State: e.State, Stopped: stopped}))
	if e.Tier != volleyv1.WaitTier_WAIT_TIER_UNSPECIFIED && e.Tier != volleyv1.WaitTier_WAIT_TIER_NONE {
		head += "  " + st.Yellow(render.Enum(e.Tier))
	}
	fmt.Fprintln(a.out, head)
	r.Warnings = e.GetWarnings()
	r.All = true
	r.Style = st
	if r.Job.GetFlow() && !ref.Child {
		printFlowReason(ctx, a, s, ref.ID, e)
	} else {
		printReason(ctx, a, s, e, chooseExample(r, e)...)
	}
	if text := progress.RecordsText(r); text != "" && ref.String() == ref.ID {
		fmt.Fprintf(a.out, "  %s\n", text)
	}
	if text := progress.GrowthText(r.Job); text != "" && ref.String() == ref.ID {
		fmt.Fprintf(a.out, "  %s\n", text)
	}
	fmt.Fprint(a.out, progress.WarningLines(r))
	if err := progress.Failures(a.out, r); err != nil {
		return err
	}
	return progress.FailedRecords(a.out, r)
}
