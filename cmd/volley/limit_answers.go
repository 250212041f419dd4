// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/volley-batch/volley/internal/job/answername"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// answerFlags say which answers a limit keeps.
type answerFlags struct {
	keeps  bool
	paths  []string
	maxAge time.Duration
	space  string
}

func (o *answerFlags) register(f *pflag.FlagSet) {
	f.BoolVar(&o.keeps, "keep-answers", false, "use a response cache for model calls and GETs, so that none is paid for twice")
	f.StringArrayVar(&o.paths, "answer-path", nil, "also cache the responses to POSTs to this `path`, which must write nothing, as in /v2/translate; none: to no path (repeatable)")
	durationFlag(f, &o.maxAge, "answer-age", 0, "use the cached response to a GET for this `duration` without asking its server, as in 30d (default: the server decides)")
	f.StringVar(&o.space, "answer-space", "", "`size` of each user's response cache (default 10GiB)")
}

// apply changes only what was given. Each of the other flags implies --keep-answers.
func (o *answerFlags) apply(f *pflag.FlagSet, l *volleyv1.Limit) error {
	hasDetails := slices.ContainsFunc([]string{"answer-path", "answer-age", "answer-space"}, f.Changed)
	switchesOff := f.Changed("keep-answers") && !o.keeps
	switch {
	case switchesOff && hasDetails:
		return usagef("--keep-answers=false does not go with --answer-path, --answer-age or --answer-space")
	case switchesOff:
		l.KeepAnswers = nil
	case o.keeps || hasDetails:
		l.KeepAnswers = cmp.Or(l.GetKeepAnswers(), &volleyv1.AnswerKeeping{})
	}
	if f.Changed("answer-path") {
		l.KeepAnswers.Paths = slices.DeleteFunc(slices.Clone(o.paths), func(path string) bool { return path == "none" })
	}
	if f.Changed("answer-age") {
		l.KeepAnswers.MaxAgeMs = new(o.maxAge.Milliseconds())
	}
	if f.Changed("answer-space") {
		size, err := render.ParseBytes(o.space)
		if err != nil || size <= 0 {
			return usagef("--answer-space %s: want a size above 0, as in 50GiB", o.space)
		}
		l.KeepAnswers.MaxBytes = size
	}
	return nil
}

func newLimitForgetCommand(a *app) *cobra.Command {
	var olderThan time.Duration
	var allUsers bool
	c := &cobra.Command{
		Use:   "forget NAME [ANSWER...]",
		Short: "Clear the response cache of a limit",
		Long: `Delete the responses that a limit has cached for you. Their requests are paid for again
when a task sends them. The results of jobs stay. This works for a deleted limit too.

With ANSWER, delete only that response. A task or record that fails after a cached
response names it in its error.`,
		Example: "  volley limit forget llm --older-than 30d\n  volley limit forget llm 3fa9c01b22de5b7a90c4",
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 && cmd.Flags().Changed("older-than") {
				return usagef("--older-than does not go with the name of an answer")
			}
			if len(args) > 1 {
				return forgetNamedAnswers(cmd.Context(), a, args[0], args[1:], allUsers)
			}
			return a.withSession(cmd.Context(), func(s *session) error {
				gone, err := s.ForgetAnswers(cmd.Context(), &volleyv1.ForgetAnswersRequest{Limit: args[0], OlderThanMs: olderThan.Milliseconds(), AllUsers: allUsers})
				if err == nil && gone.GetAnswers() == 0 {
					_, err = findLimit(cmd.Context(), s, args[0]) // its name may be misspelt
				}
				if err != nil {
					return err
				}
				_, err = fmt.Fprintf(a.out, "limit %s: forgot %s (%s)\n", args[0], render.Plural(gone.GetAnswers(), "answer"), render.Bytes(gone.GetBytes()))
				return err
			})
		},
	}
	durationFlag(c.Flags(), &olderThan, "older-than", 0, "spare the responses that were used within this `duration`, as in 30d")
	c.Flags().BoolVar(&allUsers, "all-users", false, "delete the cached responses of all users; for operators")
	c.ValidArgsFunction = completeLimit(a, 1)
	return c
}

// forgetNamedAnswers goes on after an answer that is gone, since a retry may have replaced one of those that a failure names.
func forgetNamedAnswers(ctx context.Context, a *app, limit string, names []string, allUsers bool) error {
	for _, name := range names {
		if _, err := answername.Parse(name); err != nil {
			return usagef("answer %q: %v", name, err)
		}
	}
	return a.withSession(ctx, func(s *session) (failure error) {
		for _, name := range names {
			gone, err := s.ForgetAnswer(ctx, &volleyv1.ForgetAnswerRequest{Limit: limit, Answer: name, AllUsers: allUsers})
			if err == nil {
				_, err = fmt.Fprintf(a.out, "limit %s: forgot answer %s (%s)\n", limit, name, render.Bytes(gone.GetBytes()))
			}
			failure = cmp.Or(failure, err)
		}
		return failure
	})
}
