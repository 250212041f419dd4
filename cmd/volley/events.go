// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"math"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/coordinator/awsbatch"
	"github.com/volley-batch/volley/internal/aws/awsid"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

type eventsOptions struct {
	states                   []string
	queue, after, region     string
	since                    time.Duration
	follow, jobsOnly, ranges bool
	// onlyNew is --since 0s.
	onlyNew bool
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

-o json prints one object a line. So does -o aws, in the shape in which AWS Batch sends
them to EventBridge; the id for --after is "volley-id" there.`,
		Example: "  volley events digits-sweep --follow\n  volley events --jobs-only --state failed --since 1h\n" +
			"  volley events --follow --after 812-3 -o json",
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: completeJob(a, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := o.checkFormat(a); err != nil {
				return err
			}
			req, err := o.listRequest(time.Now(), cmd.Flags().Changed("since"))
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
	f.StringVar(&o.region, "region", "", "`region` in the ARNs of -o aws (default: $AWS_REGION, else us-east-1)")
	registerFlagCompleter(a, c, "queue", offerQueues)
	completeWords(c, "state", "pending, runnable, starting, running, succeeded, failed")
	return c
}

const eventFormats = "table, json or aws"

// checkFormat checks -o, and completes the options of its format.
func (o *eventsOptions) checkFormat(a *app) error {
	switch {
	case a.output == "table", a.output == "json":
		return nil
	case a.output != "aws":
		return usagef("output format %q: want %s", a.output, eventFormats)
	case o.ranges:
		return usagef("--ranges: AWS Batch has an event for each task: use -o json")
	}
	aws := awsEnvOptions{region: o.region}
	err := aws.checkAndFillDefaults(a.getenv)
	o.region = aws.region
	return err
}

// listRequest validates the flags and converts them.
func (o *eventsOptions) listRequest(now time.Time, hasSince bool) (*volleyv1.ListEventsRequest, error) {
	states, err := parseStates(o.states)
	if err != nil {
		return nil, err
	}
	req := &volleyv1.ListEventsRequest{Queue: o.queue, States: states, JobsOnly: o.jobsOnly, After: o.after, Follow: o.follow}
	if o.since < 0 {
		return nil, usagef("--since %v: want a duration from 0s", o.since)
	}
	if o.onlyNew = hasSince && o.since == 0; hasSince && !o.onlyNew {
		req.Since = max(now.Add(-o.since).UnixMilli(), 0)
	}
	return req, nil
}

// eventEncoder appends the lines of events in one format.
type eventEncoder func(ctx context.Context, b []byte, events []*volleyv1.Event) ([]byte, error)

// newEventEncoder returns the encoder for -o. That of aws asks the session for details.
func newEventEncoder(ctx context.Context, a *app, s *session, table *render.EventTable, region string) (eventEncoder, error) {
	if a.output == "aws" {
		service := awsbatch.NewService(s.Aws().Conn())
		settings, err := s.Aws().Settings(ctx)
		if err != nil {
			return nil, err
		}
		return service.NewEventWriter(&awsbatch.Call{
			Scope:     awsid.Scope{Region: region, Account: settings.GetSettings().GetAccount()},
			JobPrefix: settings.GetJobIdPrefix(), Settings: settings.GetSettings(),
		}).AppendEvents, nil
	}
	return func(_ context.Context, b []byte, events []*volleyv1.Event) (_ []byte, err error) {
		for _, e := range events {
			if a.output == "table" {
				b = table.Append(b, e)
				continue
			}
			if b, err = render.AppendJSON(b, render.Message(e)); err != nil {
				return nil, err
			}
			b = append(b, '\n')
		}
		return b, nil
	}, nil
}

func runEvents(ctx context.Context, a *app, args []string, req *volleyv1.ListEventsRequest, o eventsOptions) error {
	if len(args) > 0 {
		if req.JobId = args[0]; args[0] == "" {
			return usagef("JOB is empty: name a job, or leave it out for all")
		}
	}
	table := &render.EventTable{Style: a.outStyle()}
	err := a.withSession(ctx, func(s *session) error {
		if len(args) > 0 {
			if ref, err := resolveJob(ctx, s, a.err, args[0]); err == nil { // a job that was purged may still have events
				req.JobId = ref.String()
			}
		}
		if o.onlyNew {
			if err := skipPastEvents(ctx, s, req); err != nil {
				return err
			}
		}
		encode, err := newEventEncoder(ctx, a, s, table, o.region)
		if err != nil {
			return err
		}
		return printEvents(ctx, a, s, req, encode, o.ranges)
	})
	switch {
	case client.EventsGone(err):
		return &client.Error{Kind: client.NotFound, Msg: err.Error(), Err: err}
	case err == nil && a.output == "table" && table.Empty():
		fmt.Fprintln(a.err, "no events")
	}
	return err
}

// skipPastEvents moves the request behind the newest event. A time would not do: with a clock that is ahead of the
// coordinator's, new events would be left out.
func skipPastEvents(ctx context.Context, s *session, req *volleyv1.ListEventsRequest) error {
	for m, err := range s.Events(ctx, &volleyv1.ListEventsRequest{After: req.GetAfter(), Since: math.MaxInt64}) {
		if err != nil {
			return err
		}
		req.After = m.GetPosition()
	}
	return nil
}

func printEvents(ctx context.Context, a *app, s *session, req *volleyv1.ListEventsRequest, encode eventEncoder, ranges bool) error {
	var text []byte
	for m, err := range s.Events(ctx, req) {
		if err != nil {
			return err
		}
		if until := m.GetMissingUntil(); until > 0 {
			fmt.Fprintf(a.err, "events up to %s are no longer kept\n", render.Time(until))
		}
		for events := range eventBatches(m.GetEvents(), ranges) {
			if text, err = encode(ctx, text[:0], events); err != nil || ctx.Err() != nil {
				return cmp.Or(err, ctx.Err())
			}
			if _, err := a.out.Write(text); err != nil {
				return err
			}
		}
	}
	return nil
}

// eventBatches yields an event for each line of the output, some hundreds at a time. A batch is valid until the next.
func eventBatches(events []*volleyv1.Event, ranges bool) iter.Seq[[]*volleyv1.Event] {
	const size = 500
	if ranges {
		return slices.Chunk(events, size)
	}
	return func(yield func([]*volleyv1.Event) bool) {
		var batch []*volleyv1.Event
		for _, e := range events {
			for one := range client.SplitEvent(e) {
				if batch = append(batch, one); len(batch) < size {
					continue
				}
				if !yield(batch) {
					return
				}
				batch = batch[:0]
			}
		}
		if len(batch) > 0 {
			yield(batch)
		}
	}
}
