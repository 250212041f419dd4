// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

type eventsOptions struct {
	states                   []string
	queue, after             string
	since                    time.Duration
	follow, jobsOnly, ranges bool
}

func newEventsCommand(a *app) *cobra.Command {
	var o eventsOptions
	c := &cobra.Command{
		Use:   "events [JOB]",
		Short: "Print the changes of state of jobs and tasks",
		Long: `Print one line for each change of state of a job or a task, oldest first.

--follow waits for more, also across a restart or a change of leader; with a JOB, until
that has ended. To continue later, pass the last id to --after. If events after it are
no longer kept, the command says so and exits with status 4.

-o json prints one object a line.`,
		Example: "  volley events digits-sweep --follow\n  volley events --jobs-only --state failed --since 1h\n" +
			"  volley events --follow --after 812-3 -o json",
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: completeJob(a, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			req, err := o.request(time.Now(), cmd.Flags().Changed("since"))
			if err != nil {
				return err
			}
			return runEvents(cmd.Context(), a, args, req, o)
		},
	}
	a.outputFlag(c, "table", eventFormats)
	f := c.Flags()
	f.BoolVarP(&o.follow, "follow", "f", false, "wait for new events")
	f.StringSliceVarP(&o.states, "state", "s", nil, "only changes to these `states`: pending, runnable, starting, running, succeeded, failed")
	f.StringVar(&o.queue, "queue", "", "only jobs of this `queue`")
	f.BoolVar(&o.jobsOnly, "jobs-only", false, "leave out the tasks of arrays and multi-node jobs")
	f.BoolVar(&o.ranges, "ranges", false, "print one line for consecutive tasks that change alike")
	durationFlag(f, &o.since, "since", 0, "only events within this `duration`, as in 10m; 0s: only new ones")
	f.StringVar(&o.after, "after", "", "only events after the one with this `id`")
	registerFlagCompleter(a, c, "queue", offerQueues)
	completeWords(c, "state", "pending, runnable, starting, running, succeeded, failed")
	return c
}

const eventFormats = "table or json"

// request validates the flags and converts them.
func (o *eventsOptions) request(now time.Time, hasSince bool) (*volleyv1.ListEventsRequest, error) {
	states, err := parseStates(o.states)
	if err != nil {
		return nil, err
	}
	req := &volleyv1.ListEventsRequest{Queue: o.queue, States: states, JobsOnly: o.jobsOnly, After: o.after, Follow: o.follow}
	if o.since < 0 {
		return nil, usagef("--since %v: want a duration from 0s", o.since)
	}
	if hasSince {
		req.Since = max(now.Add(-o.since).UnixMilli(), 0)
	}
	return req, nil
}

// eventPrinter writes events in one format.
type eventPrinter func(ctx context.Context, s *session, events iter.Seq[*volleyv1.Event]) error

func newEventPrinter(a *app, out *bufio.Writer, o eventsOptions) (eventPrinter, error) {
	var write func(*volleyv1.Event) error
	switch a.output {
	case "table":
		write = (&render.EventTable{Writer: out, Style: a.outStyle()}).Write
	case "json":
		write = func(e *volleyv1.Event) error {
			line, err := render.AppendJSON(out.AvailableBuffer(), render.Message(e))
			if err == nil {
				_, err = out.Write(append(line, '\n'))
			}
			return err
		}
	default:
		return nil, usagef("output format %q: want %s", a.output, eventFormats)
	}
	return func(ctx context.Context, _ *session, events iter.Seq[*volleyv1.Event]) error {
		for e := range events {
			if err := cmp.Or(ctx.Err(), write(e)); err != nil {
				return err
			}
		}
		return nil
	}, nil
}

func runEvents(ctx context.Context, a *app, args []string, req *volleyv1.ListEventsRequest, o eventsOptions) error {
	out := bufio.NewWriterSize(a.out, 64<<10)
	printEvents, err := newEventPrinter(a, out, o)
	if err != nil {
		return err
	}
	some := false
	err = a.withSession(ctx, func(s *session) error {
		if len(args) > 0 {
			if req.JobId = args[0]; args[0] == "" {
				return usagef("JOB is empty: name a job, or leave it out for all")
			}
			_, _ = resolveJob(ctx, s, a.err, args[0]) // for its warning: a job that was purged may still have events
		}
		return s.retryOnRejoin(ctx, sessionOptions{}, func() error {
			for m, err := range s.Events(ctx, req) {
				if err != nil {
					return err
				}
				if until := m.GetMissingUntil(); until > 0 {
					fmt.Fprintf(a.err, "events up to %s are no longer kept\n", render.Time(until))
				}
				some = some || len(m.GetEvents()) > 0
				if err := cmp.Or(printEvents(ctx, s, eventLines(m.GetEvents(), o.ranges)), out.Flush()); err != nil {
					return err
				}
				client.ContinueEvents(req, m)
			}
			return nil
		})
	})
	switch {
	case client.EventsGone(err):
		return &client.Error{Kind: client.NotFound, Msg: err.Error(), Err: err}
	case err == nil && !some && a.output == "table":
		fmt.Fprintln(a.err, "no events")
	}
	return err
}

// eventLines yields an event for each line of the output.
func eventLines(events []*volleyv1.Event, ranges bool) iter.Seq[*volleyv1.Event] {
	if ranges {
		return slices.Values(events)
	}
	return func(yield func(*volleyv1.Event) bool) {
		for _, e := range events {
			for one := range client.SplitEvent(e) {
				if !yield(one) {
					return
				}
			}
		}
	}
}
