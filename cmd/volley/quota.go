// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func newQuotaCommand(a *app) *cobra.Command {
	return newCommandGroup(&cobra.Command{
		Use:   "quota COMMAND",
		Short: "Bound what a user, group or queue has at once",
		Long: `A quota bounds the running CPUs, GPUs and tasks, and the unfinished jobs, of a user
(ann), a group (@vision) or a queue (--queue night). '*', '@*' and --queue '*' are the
defaults, for each user, group and queue separately. A job keeps to all that apply.`,
		Example: "  volley quota set '*' --cpus 200 --jobs 1000\n  volley quota set @vision --gpus 8\n  volley quota ls",
	}, newQuotaLsCommand(a), newQuotaSetCommand(a), newQuotaRmCommand(a))
}

// quotaResources are in the order of flags and columns.
var quotaResources = []state.QuotaResource{state.QuotaCPUs, state.QuotaGPUs, state.QuotaTasks, state.QuotaJobs}

// quotaFieldNames has the proto names of the bounds.
var quotaFieldNames = [...]string{state.QuotaCPUs: "cpu_milli", state.QuotaGPUs: "gpu_milli", state.QuotaTasks: "tasks", state.QuotaJobs: "jobs"}

func quotaUsed(q *volleyv1.QuotaInfo, r state.QuotaResource) uint64 {
	return [...]uint64{q.GetUsedCpuMilli(), q.GetUsedGpuMilli(), q.GetUsedTasks(), q.GetUsedJobs()}[r]
}

func newQuotaLsCommand(a *app) *cobra.Command {
	c := &cobra.Command{
		Use:   "ls",
		Short: "List quotas and what is in use under them",
		Long: `List quotas and what is in use under them. Who has a default is listed while they
have unfinished jobs.`,
		Args: cobra.NoArgs,
	}
	return listCommand(a, c, "quotas", quotaListing, func(ctx context.Context, s *session, _ []string) ([]*volleyv1.QuotaInfo, error) {
		return s.Quotas(ctx)
	})
}

func quotaListing(now time.Time) render.Listing[*volleyv1.QuotaInfo] {
	type quota = *volleyv1.QuotaInfo
	subject := func(q quota) state.Subject { return subjectOf(q.GetQuota().GetSubject()) }
	columns := []render.Column[quota]{
		{Name: "KIND", Cell: func(q quota) string { return subjectKind(subject(q)) }},
		{Name: "NAME", Cell: func(q quota) string { return subject(q).Name }},
	}
	for _, r := range quotaResources {
		columns = append(columns, render.Column[quota]{Name: strings.ToUpper(r.String()), Right: true, Cell: func(q quota) string {
			switch most := *r.Field(q.GetQuota()); {
			case most == nil || *most == state.Unlimited:
				return ""
			case subject(q).Name == state.DefaultSubject:
				return r.Number(*most)
			default:
				return r.Number(quotaUsed(q, r)) + " of " + r.Number(*most)
			}
		}})
	}
	return render.Listing[quota]{
		Name: func(q quota) string { return subjectWord(subject(q)) },
		Columns: append(columns,
			render.Column[quota]{Name: "SET BY", Cell: func(q quota) string {
				if q.GetIsDefault() {
					return "(default)"
				}
				return q.GetQuota().GetSetBy()
			}},
			render.Column[quota]{Name: "SET", Wide: true, Cell: func(q quota) string { return render.Ago(q.GetQuota().GetSetAt(), now) }}),
	}
}

// boundFlag is the value of a flag of `volley quota set`.
type boundFlag struct {
	resource state.QuotaResource
	given    bool
	// most is nil for the bound of the default.
	most *uint64
}

// maxBound keeps thousandths exact in a float64.
const maxBound = 1e12

func (*boundFlag) String() string { return "" }

func (*boundFlag) Type() string { return "number" }

func (f *boundFlag) Set(text string) error {
	f.given, f.most = true, nil
	switch text {
	case "default":
		return nil
	case "unlimited":
		f.most = new(uint64(state.Unlimited))
		return nil
	}
	scale, want := 1.0, "want a whole number from 0 to 10^12"
	if f.resource == state.QuotaCPUs || f.resource == state.QuotaGPUs {
		scale, want = 1000, "want a number from 0 to 10^12 with at most three decimals"
	}
	n, err := strconv.ParseFloat(text, 64)
	if err != nil || !(n >= 0 && n <= maxBound) || math.Round(n*scale)/scale != n {
		return errors.New(want + ", unlimited or default")
	}
	f.most = new(uint64(math.Round(n * scale)))
	return nil
}

// quotaSubjects returns the users and groups of the arguments, and the queues of --queue.
func quotaSubjects(args, queues []string) (subjects []state.Subject) {
	for _, arg := range args {
		subjects = append(subjects, parseSubject(arg))
	}
	for _, name := range queues {
		subjects = append(subjects, state.QueueSubject(name))
	}
	return subjects
}

func newQuotaSetCommand(a *app) *cobra.Command {
	var queues []string
	flags := make([]boundFlag, len(quotaResources))
	c := &cobra.Command{
		Use:   "set USER | @GROUP | --queue NAME",
		Short: "Set or change a quota",
		Long: `Set or change a quota. Bounds that are not given stay as they are. '*', '@*' and
--queue '*' set the default for each user, group and queue; quote them in a shell.

Each bound is a number, or one of these words:
  default    remove the bound, so that the default's applies, if it has one
  unlimited  no bound, even if the default has one

Tasks beyond a quota wait, and a job beyond --jobs is refused. Lowering a quota stops
nothing that runs; with 0, nothing more starts.`,
		Example: "  volley quota set '*' --cpus 200 --jobs 1000\n  volley quota set ann --cpus unlimited\n  volley quota set @vision --gpus 8\n  volley quota set --queue debug --tasks 16",
		Args:    cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			subjects := quotaSubjects(args, queues)
			if len(subjects) != 1 {
				return usagef("quota set wants one USER, @GROUP or --queue NAME, and got %d; write the default as '*', with quotes", len(subjects))
			}
			if !slices.ContainsFunc(flags, func(f boundFlag) bool { return f.given }) {
				return usagef("quota set %s: nothing to set: give --cpus, --gpus, --tasks or --jobs", subjects[0].Argument())
			}
			return withSettings(cmd.Context(), a, func(s *session) error {
				if err := setQuota(cmd.Context(), s, subjects[0], flags); err != nil {
					return err
				}
				warnOfUnknownSubjects(cmd.Context(), a, s, subjects[0])
				q, err := findQuota(cmd.Context(), s, subjects[0])
				if err == nil {
					printQuota(a, subjects[0], q)
				}
				return err
			})
		},
	}
	for i, usage := range []string{"CPUs of running tasks", "GPUs of running tasks", "running tasks", "jobs that have not ended"} {
		flags[i].resource = quotaResources[i]
		c.Flags().Var(&flags[i], quotaResources[i].String(), "at most this many "+usage)
		completeWords(c, quotaResources[i].String(), "unlimited, default")
	}
	c.Flags().StringArrayVar(&queues, "queue", nil, "set the quota of the queue with this `name`")
	registerFlagCompleter(a, c, "queue", offerQueues)
	c.ValidArgsFunction = remoteCompleter(a, 1, offerSubjects)
	return c
}

// findQuota returns the quota of a subject; nil: it has none, or the default and no jobs.
func findQuota(ctx context.Context, s *session, of state.Subject) (*volleyv1.QuotaInfo, error) {
	quotas, err := s.Quotas(ctx)
	if i := slices.IndexFunc(quotas, func(q *volleyv1.QuotaInfo) bool { return subjectOf(q.GetQuota().GetSubject()) == of }); i >= 0 {
		return quotas[i], nil
	}
	return nil, err
}

// setQuota changes the given bounds of the subject's own quota, and removes a quota that has none left.
func setQuota(ctx context.Context, s *session, of state.Subject, flags []boundFlag) error {
	q, fields := &volleyv1.Quota{Subject: of.Proto()}, []string(nil)
	for _, f := range flags {
		if f.given {
			*f.resource.Field(q), fields = f.most, append(fields, quotaFieldNames[f.resource])
		}
	}
	_, err := s.PutQuota(ctx, q, fields...)
	return err
}

// printQuota says what applies to a subject now, and where more than that is in use.
func printQuota(a *app, of state.Subject, q *volleyv1.QuotaInfo) {
	if q.GetOwn() == nil {
		a.printf("%s has no quota of its own\n", of)
		return
	}
	var bounds, over []string
	for _, r := range quotaResources {
		most := *r.Field(q.GetQuota())
		if most == nil {
			continue
		}
		text := r.Amount(*most)
		if *r.Field(q.GetOwn()) == nil {
			text += " (default)"
		}
		bounds = append(bounds, text)
		if used := quotaUsed(q, r); used > *most {
			over = append(over, r.Amount(used))
		}
	}
	a.printf("quota of %s: %s\n", subjectText(of), strings.Join(bounds, ", "))
	if len(over) > 0 {
		a.printf("in use now: %s; nothing is stopped\n", strings.Join(over, ", "))
	}
}

func newQuotaRmCommand(a *app) *cobra.Command {
	var queues []string
	c := &cobra.Command{
		Use:     "rm USER... | @GROUP... | --queue NAME",
		Short:   "Remove quotas",
		Long:    "Remove quotas. The default applies instead, if there is one.",
		Example: "  volley quota rm ann @vision\n  volley quota rm --queue debug",
		Args:    cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			subjects := quotaSubjects(args, queues)
			if len(subjects) == 0 {
				return usagef("quota rm wants a USER, @GROUP or --queue NAME")
			}
			return removeEach(cmd.Context(), a, subjects, func(s *session, of state.Subject) (string, error) {
				return "quota of " + subjectText(of) + " is removed", s.DeleteQuota(cmd.Context(), of.Proto())
			})
		},
	}
	c.Flags().StringArrayVar(&queues, "queue", nil, "remove the quota of the queue with this `name`")
	registerFlagCompleter(a, c, "queue", offerQueues)
	c.ValidArgsFunction = remoteCompleter(a, 0, func(ctx context.Context, s *session, args []string, prefix string) ([]cobra.Completion, error) {
		quotas, err := s.Quotas(ctx)
		var subjects []state.Subject
		for _, q := range quotas {
			subjects = append(subjects, subjectOf(q.GetOwn().GetSubject()))
		}
		return subjectCompletions(subjects, args, prefix), err
	})
	return c
}
