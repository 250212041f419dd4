// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/folder"
	"github.com/volley-batch/volley/cmd/internal/ratespec"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func newLimitCommand(a *app) *cobra.Command {
	return newCommandGroup(&cobra.Command{
		Use:   "limit COMMAND",
		Short: "Manage cluster-wide rate and concurrency limits",
		Long: `A limit protects an external service, such as an API, a licence server or a database.
It sets how often, and how many at once, all tasks of the cluster together may use it.
A job names it in its file: limits: [hub-api]. Running tasks can also get permits
with volley limit run and acquire, or as described in docs/reference/rate-limits.md.`,
		Example: "  volley limit create hub-api --rate 600/1m\n  volley limit show hub-api",
	}, newLimitCreateCommand(a), newLimitLsCommand(a), newLimitShowCommand(a), newLimitSetCommand(a),
		newLimitPauseCommand(a, true), newLimitPauseCommand(a, false), newLimitDeleteCommand(a),
		newLimitForgetCommand(a), newLimitAcquireCommand(a), newLimitRunCommand(a))
}

// limitFlags are the settings of a limit.
type limitFlags struct {
	rates  ratespec.Changes
	prices ratespec.PriceChanges
	burst  uint64
	zone   string

	pausePerCredential bool

	concurrency uint32
	shadow      bool
	adaptive    bool
	target      uint32
	credit      bool
	keyed       bool
	usedUp      bool
	answers     answerFlags
}

const limitFlagHelp = `--rate         at most this many permits in any interval of that length:
               600/1m, 5/s, 10000/day. All rates apply together. 1000/calendar-day
               and 100000/calendar-month reset each day or month.
--zone         the time zone in which those days and months begin, such as
               America/Los_Angeles. Default: UTC.
--burst        permits given at once after an idle period; the rest are evenly
               spaced. At most the amount of a rate.
--concurrency  slots held at once, from the start of a permit until its release. A
               task holds one, or as in limits: [{name: matlab, slotsPerTask: 2}].
--dimension    a rate of another cost: tokens=90000/1m. A job states the cost of
               each task: limits: [{name: llm, tokens: 1800}].
               Model calls also count as tokens.input, tokens.cached and tokens.output.
--price        what the API charges per million tokens, in your currency:
               input=2.5,output=10. cached= and cache-write= default to the input's
               price, and request= is per request. With model=NAME or model=PREFIX*
               it holds for those models only. See docs/reference/rate-limits.md.
--budget       money that all jobs together may spend at those prices:
               2.50/calendar-day or 50/calendar-month.
--pause-per-credential
               a refusal pauses only the requests with the same API key, and only
               those for the same resource if the server names one.
--shadow       delay nothing for the rates, and only count what would have waited:
               to try out a limit.
--adaptive     treat the rates as a maximum: start at a tenth, speed up while the
               server accepts requests, slow down when it refuses them.
--target       with --adaptive, the number of requests to keep in flight: fewer are
               sent when responses slow down. Default: 1 with --per-key, else none.
--credit       make unused cost available again, for an API that counts real usage
               rather than max_tokens.
`

const perKeyHelp = `--per-key      apply the rates to each key separately, such as each site of a crawl.
               A job names the key: limits: [{name: web, key: example.com}].
--non-replenishable
               slots do not come back: --concurrency is a stock that is used up.
`

func (o *limitFlags) register(c *cobra.Command) {
	f := c.Flags()
	f.Var(rateFlag{&o.rates, false}, "rate", "permits per interval, `AMOUNT/WINDOW`, as in 600/1m (repeatable)")
	f.Var(rateFlag{&o.rates, true}, "dimension", "rate of another cost, `NAME=AMOUNT/WINDOW`, as in tokens=90000/1m (repeatable)")
	f.Func("price", "`PRICES` per million tokens or per request, as in input=2.5,output=10 (repeatable)", o.prices.Add)
	f.Func("budget", "money per day or month, `AMOUNT/WINDOW`, as in 50/calendar-month (repeatable)", o.rates.AddBudget)
	o.answers.register(f)
	f.Uint64Var(&o.burst, "burst", 0, "number of permits given at once after a pause (default 1)")
	f.Uint32Var(&o.concurrency, "concurrency", 0, "number of slots held at once; 0: no limit")
	f.StringVar(&o.zone, "zone", "", "time `zone` of calendar windows, as in America/Los_Angeles (default UTC)")
	f.BoolVar(&o.pausePerCredential, "pause-per-credential", false, "pause only the credential and the resource that the server has refused")
	f.BoolVar(&o.shadow, "shadow", false, "do not enforce the rates; count the permits that would have waited")
	f.BoolVar(&o.adaptive, "adaptive", false, "adapt to the rate that the server accepts, up to --rate")
	f.Uint32Var(&o.target, "target", 0, "with --adaptive, requests to keep in flight (default: 1 with --per-key, else no target)")
	f.BoolVar(&o.credit, "credit", false, "make the unused cost of requests available again")
}

// apply changes only the settings that were given on the command line.
func (o *limitFlags) apply(c *cobra.Command, l *volleyv1.Limit) error {
	o.rates.Apply(l)
	o.prices.Apply(l)
	if c.Flags().Changed("zone") || !render.HasCalendarWindow(l) { // a zone goes with the last calendar window
		l.Zone = o.zone
	}
	if c.Flags().Changed("pause-per-credential") {
		l.PausePerCredential = o.pausePerCredential
	}
	if c.Flags().Changed("shadow") {
		l.Shadow = o.shadow
	}
	if c.Flags().Changed("adaptive") {
		l.Adaptive = o.adaptive
		if !o.adaptive {
			l.Target = 0
		}
	}
	if c.Flags().Changed("target") {
		l.Target = o.target
	}
	if c.Flags().Changed("credit") {
		l.Credit = o.credit
	}
	if c.Flags().Changed("concurrency") {
		l.Concurrency, l.ZeroConcurrency = o.concurrency, false
	}
	if err := o.answers.apply(c.Flags(), l); err != nil {
		return err
	}
	if c.Flags().Changed("burst") {
		if got := ratespec.SetBurst(l, o.burst); got < o.burst {
			return usagef("--burst %d: it exceeds the amount of every rate of the limit: %s", o.burst, limitSettingsText(l))
		}
	}
	if len(l.GetRates()) == 0 && !render.HasConcurrency(l) {
		return usagef("limit %s would limit nothing: give --rate, as in 600/1m, --dimension or --concurrency", l.GetName())
	}
	return nil
}

// limitSettingsText formats a limit's settings on one line, in the syntax of the flags.
func limitSettingsText(l *volleyv1.Limit) string {
	var words []string
	for _, r := range l.GetRates() {
		words = append(words, render.Rate(r))
	}
	if l.GetZone() != "" {
		words = append(words, "zone "+l.GetZone())
	}
	if n := ratespec.Burst(l); n > 1 {
		words = append(words, fmt.Sprintf("burst %d", n))
	}
	if n := l.GetConcurrency(); l.GetNonReplenishable() {
		words = append(words, fmt.Sprintf("%d in all", n))
	} else if render.HasConcurrency(l) {
		words = append(words, fmt.Sprintf("%d held at once", n))
	}
	words = append(words, render.LimitModes(l)...)
	words = append(words, render.AnswerKeepingDetails(l.GetKeepAnswers())...)
	if n := l.GetTarget(); n > 0 {
		words = append(words, fmt.Sprintf("target %d", n))
	}
	if n := len(l.GetPrices()); n > 0 {
		words = append(words, render.Plural(n, "price"))
	}
	if l.GetPaused() {
		words = append(words, "paused")
	}
	if len(words) == 0 {
		return "nothing"
	}
	return strings.Join(words, ", ")
}

func newLimitCreateCommand(a *app) *cobra.Command {
	var o limitFlags
	c := &cobra.Command{
		Use:     "create NAME",
		Short:   "Create a limit",
		Long:    "Create a limit. It applies to all jobs that name it.\n\n" + limitFlagHelp + perKeyHelp,
		Example: "  volley limit create hub-api --rate 600/1m --rate 10000/day --burst 10\n  volley limit create llm --rate 60/1m --dimension tokens=90000/1m\n  volley limit create matlab --concurrency 3\n  volley limit create web --rate 1/2s --per-key",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			l := &volleyv1.Limit{Name: args[0], Keyed: o.keyed, NonReplenishable: o.usedUp}
			if err := o.apply(cmd, l); err != nil {
				return err
			}
			// Create the state directory if needed: a limit must exist before the first job names
			// it.
			s, err := opener(a).Open(cmd.Context(), folder.Needs{Create: true})
			if err != nil {
				return err
			}
			defer s.CloseWithError(&err)
			if l, err = s.CreateLimit(cmd.Context(), l); err != nil {
				return err
			}
			return printLimitSettings(a.out, l)
		},
	}
	o.register(c)
	c.Flags().BoolVar(&o.keyed, "per-key", false, "apply the rates to each key separately")
	c.Flags().BoolVar(&o.usedUp, "non-replenishable", false, "slots are used up, and do not come back")
	c.ValidArgsFunction = cobra.NoFileCompletions
	return c
}

func printLimitSettings(stdout io.Writer, l *volleyv1.Limit) error {
	_, err := fmt.Fprintf(stdout, "limit %s: %s\n", l.GetName(), limitSettingsText(l))
	return err
}

func newLimitSetCommand(a *app) *cobra.Command {
	var o limitFlags
	c := &cobra.Command{
		Use:   "set NAME",
		Short: "Change a limit",
		Long: `Change a limit at once, also for waiting tasks. Past usage still counts, and settings
that are not given stay as they are. --rate replaces all request rates, --dimension
those of its name, and the value none removes them. --shadow=false, --adaptive=false
and --credit=false switch those modes off. --per-key cannot be changed.
--price replaces the price of its model; model=NAME,none removes that, and none all.

` + limitFlagHelp,
		Example: "  volley limit set hub-api --rate 300/1m\n  volley limit set llm --dimension tokens=none --concurrency 8\n  volley limit set hub-api --shadow=false",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().NFlag() == cmd.InheritedFlags().NFlag() {
				return usagef("limit set %s: nothing to set: give --rate, --burst, --concurrency, --dimension, --price, --budget, --keep-answers, --zone, --pause-per-credential, --shadow, --adaptive, --target or --credit", args[0])
			}
			return changeLimit(cmd.Context(), a, args[0], func(l *volleyv1.Limit) error { return o.apply(cmd, l) })
		},
	}
	o.register(c)
	c.ValidArgsFunction = completeLimit(a, 1)
	return c
}

func changeLimit(ctx context.Context, a *app, name string, change func(*volleyv1.Limit) error) error {
	return putLimit(ctx, a, name, (*client.Client).ChangeLimit, change)
}

func putLimit(ctx context.Context, a *app, name string, put func(*client.Client, context.Context, *volleyv1.Limit) (*volleyv1.Limit, error), change func(*volleyv1.Limit) error) error {
	return a.withSession(ctx, func(s *session) error {
		info, err := findLimit(ctx, s, name)
		if err != nil {
			return err
		}
		l := info.GetLimit()
		if err := change(l); err != nil {
			return err
		}
		if l, err = put(s.Client, ctx, l); err != nil {
			return err
		}
		return printLimitSettings(a.out, l)
	})
}

func findLimit(ctx context.Context, s *session, name string) (*volleyv1.LimitInfo, error) {
	limits, err := s.Limits(ctx, name)
	if err != nil {
		return nil, err
	}
	if len(limits) == 0 {
		return nil, &client.Error{Kind: client.NotFound, Msg: fmt.Sprintf("there is no limit %q: `volley limit ls` lists them", name)}
	}
	return limits[0], nil
}

func newLimitPauseCommand(a *app, pause bool) *cobra.Command {
	c := &cobra.Command{
		Use:   "pause NAME",
		Short: "Pause a limit",
		Long: `Give no permits until the limit is resumed. Waiting tasks keep waiting, and tasks
that hold a permit keep it.`,
		Example: "  volley limit pause hub-api",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return changeLimit(cmd.Context(), a, args[0], func(l *volleyv1.Limit) error { l.Paused = true; return nil })
		},
	}
	if !pause {
		c.Use, c.Short = "resume NAME", "End the pause of a limit"
		c.Long = `End the pause of a limit: one made by limit pause, or one that the server has asked
for, with Retry-After for example. A limit that has slowed down because requests were
refused returns to its full rates.`
		c.Example = "  volley limit resume hub-api"
		c.RunE = func(cmd *cobra.Command, args []string) error {
			return putLimit(cmd.Context(), a, args[0], (*client.Client).ResumeLimit, func(l *volleyv1.Limit) error { l.Paused = false; return nil })
		}
	}
	c.ValidArgsFunction = completeLimit(a, 1)
	return c
}

func newLimitDeleteCommand(a *app) *cobra.Command {
	var force bool
	c := &cobra.Command{
		Use:   "delete NAME",
		Short: "Delete a limit",
		Long: `Delete a limit and forget its usage. This is refused while unfinished jobs name it,
unless --force is given. Its response cache stays until volley limit forget.`,
		Example: "  volley limit delete hub-api",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withSession(cmd.Context(), func(s *session) error {
				if err := s.DeleteLimit(cmd.Context(), args[0], force); err != nil {
					return err
				}
				_, err := fmt.Fprintf(a.out, "limit %s deleted\n", args[0])
				return err
			})
		},
	}
	c.Flags().BoolVar(&force, "force", false, "delete the limit even if jobs name it; their waiting tasks fail")
	c.ValidArgsFunction = completeLimit(a, 1)
	return c
}

func newLimitLsCommand(a *app) *cobra.Command {
	c := &cobra.Command{
		Use:   "ls",
		Short: "List the limits",
		Long: `List the limits and their usage. USED refers to the rate with the least left. A
calendar budget, or a rate over an hour or more, is NEARLY USED at 80 %. It is USED UP
when nothing is left, or too little for a request that waits.

These columns appear when they apply: MODE, PACE (the current fraction of the rates),
KEYS (keys in use) and WOULD WAIT (permits that a shadow limit would have delayed).`,
		Args: cobra.NoArgs,
	}
	return listCommand(a, c, "limits", limitListing, func(ctx context.Context, s *session, _ []string) ([]*volleyv1.LimitInfo, error) {
		return s.Limits(ctx)
	})
}

func limitListing(time.Time) render.Listing[*volleyv1.LimitInfo] {
	type limit = *volleyv1.LimitInfo
	number := func(n uint64) string { return strconv.FormatUint(n, 10) }
	some := func(n uint64) string {
		if n == 0 {
			return ""
		}
		return number(n)
	}
	return render.Listing[limit]{
		Name: func(l limit) string { return l.GetLimit().GetName() },
		Columns: []render.Column[limit]{
			{Name: "LIMIT", Cell: func(l limit) string { return l.GetLimit().GetName() }},
			{Name: "STATE", Cell: render.LimitState, Paint: func(s render.Style, l limit, text string) string {
				if render.LimitState(l) != "OPEN" {
					return s.Yellow(text)
				}
				return text
			}},
			{Name: "MODE", Sparse: true, Cell: func(l limit) string { return strings.Join(render.LimitModes(l.GetLimit()), ",") }},
			{Name: "RATES", Cell: func(l limit) string {
				var words []string
				for _, r := range l.GetLimit().GetRates() {
					words = append(words, render.Rate(r))
				}
				if len(words) == 0 {
					return "-"
				}
				return strings.Join(words, " ")
			}},
			{Name: "USED", Right: true, Cell: mostUsed},
			{Name: "HELD", Right: true, Cell: heldText},
			{Name: "WAITING", Right: true, Cell: func(l limit) string { return number(l.GetWaiting()) }},
			{Name: "PACE", Right: true, Sparse: true, Cell: paceText},
			{Name: "KEYS", Right: true, Sparse: true, Cell: func(l limit) string { return some(uint64(l.GetKeys())) }},
			{Name: "WOULD WAIT", Right: true, Sparse: true, Cell: func(l limit) string { return some(l.GetWouldWait()) }},
			{Name: "JOBS", Right: true, Cell: func(l limit) string { return number(l.GetJobs()) }},
			{Name: "GIVEN", Right: true, Wide: true, Cell: func(l limit) string { return number(l.GetGranted()) }},
			{Name: "REFUSALS", Right: true, Wide: true, Cell: func(l limit) string { return number(l.GetRefusals()) }},
			{Name: "LATE", Right: true, Wide: true, Cell: func(l limit) string { return number(l.GetLate()) }},
		},
	}
}

func mostUsed(l *volleyv1.LimitInfo) string {
	most, known := 0.0, false
	for i := range l.GetLimit().GetRates() {
		share, ok := render.UsedFraction(l, i)
		most, known = max(most, share), known || ok
	}
	if !known {
		return "-"
	}
	return render.Percent(most)
}

func heldText(l *volleyv1.LimitInfo) string {
	if render.HasConcurrency(l.GetLimit()) {
		return fmt.Sprintf("%d of %d", render.TakenSlots(l), l.GetLimit().GetConcurrency())
	}
	return "-"
}

// completeLimit offers the names of limits.
func completeLimit(a *app, most int) completer {
	return remoteCompleter(a, most, func(ctx context.Context, s *session, _ []string, prefix string) (list []cobra.Completion, err error) {
		limits, err := s.Limits(ctx)
		for _, l := range limits {
			if name := l.GetLimit().GetName(); strings.HasPrefix(name, prefix) {
				list = append(list, cobra.CompletionWithDesc(name, limitSettingsText(l.GetLimit())))
			}
		}
		return list, err
	})
}

// rateFlag is the value of --rate (600/1m) or, if named is set, of --dimension (tokens=90000/1m).
type rateFlag struct {
	rates *ratespec.Changes
	named bool
}

func (f rateFlag) Set(s string) error {
	if !f.named {
		return f.rates.Add(ratespec.Requests, s)
	}
	dimension, rate, ok := strings.Cut(s, "=")
	if !ok || dimension == "" {
		return errors.New("want NAME=AMOUNT/WINDOW, such as tokens=90000/1m")
	}
	return f.rates.Add(dimension, rate)
}

func (rateFlag) String() string { return "" }

func (rateFlag) Type() string { return "rate" }
