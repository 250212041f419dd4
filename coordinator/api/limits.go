// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/internal/answerstore"
	"github.com/volley-batch/volley/coordinator/internal/jobspec"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/refusal"
	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/job/calendar"
	"github.com/volley-batch/volley/internal/job/tags"
	"github.com/volley-batch/volley/internal/text/hostpattern"
	"github.com/volley-batch/volley/internal/text/render"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// limitService manages limits and serves permits to programs outside jobs.
type limitService struct {
	volleyv1.UnimplementedLimitServiceServer

	engine  Engine
	permits Permits // may be nil
	// changing makes one step of comparing a limit with PutLimitRequest.expected and replacing it.
	changing sync.Mutex
}

// Permits is what the API needs of the permit authority.
type Permits interface {
	// LimitInfo returns the live usage of a limit, or nil. The caller may modify
	// it.
	LimitInfo(ctx context.Context, name string) *volleyv1.LimitInfo
	// ResumeLimit ends a pause that the upstream server asked for.
	ResumeLimit(ctx context.Context, name string) error
	// ServePermits grants permits to a user's program until its stream ends.
	ServePermits(owner state.Owner, stream grpc.BidiStreamingServer[volleyv1.PermitRequest, volleyv1.PermitResponse]) error
}

// Permit implements LimitService.
func (s *limitService) Permit(stream grpc.BidiStreamingServer[volleyv1.PermitRequest, volleyv1.PermitResponse]) error {
	if s.permits == nil {
		return status.Error(codes.Unimplemented, "this coordinator does not grant permits")
	}
	who, err := request.CallerOf(stream.Context())
	if err != nil {
		return err
	}
	owner := state.Owner{User: who.User}
	if len(who.Groups) > 0 {
		owner.Group = who.Groups[0] // outside of it, the user would have a second share
	}
	return s.permits.ServePermits(owner, stream)
}

// PutLimit implements LimitService.
func (s *limitService) PutLimit(ctx context.Context, req *volleyv1.PutLimitRequest) (*volleyv1.PutLimitResponse, error) {
	if req.GetCreate() && req.GetChange() {
		return nil, request.Invalid("create and change exclude each other: set neither to create or replace the limit")
	}
	l, err := checkLimit(req.GetLimit())
	if err != nil {
		return nil, err
	}
	out := &volleyv1.PutLimitResponse{Limit: l}
	if err := s.putIfUnchanged(engine.WithResponse(ctx, out), &journalv1.LimitPut{Limit: l, Create: req.GetCreate(), Change: req.GetChange()}, req.GetExpected()); err != nil {
		return nil, request.ToStatus(err)
	}
	if req.GetResume() && s.permits != nil {
		if err := s.permits.ResumeLimit(ctx, l.GetName()); err != nil {
			return nil, request.ToStatus(err)
		}
	}
	return out, nil
}

// putIfUnchanged stores a limit, unless expected is set and differs from the present one.
func (s *limitService) putIfUnchanged(ctx context.Context, op *journalv1.LimitPut, expected *volleyv1.Limit) error {
	s.changing.Lock()
	defer s.changing.Unlock()
	if name := op.GetLimit().GetName(); expected != nil {
		var present *state.Limit
		if err := s.engine.View(ctx, func(st *state.State) { present = st.Limits().Get(name) }); err != nil {
			return err
		}
		if present == nil || !proto.Equal(present.Limit, expected) {
			return status.Errorf(codes.Aborted, "limit %q was changed or deleted meanwhile: read it again", name)
		}
	}
	_, err := s.engine.Do(ctx, &journalv1.Entry{Op: &journalv1.Entry_LimitPut{LimitPut: op}})
	return err
}

// DeleteLimit implements LimitService.
func (s *limitService) DeleteLimit(ctx context.Context, req *volleyv1.DeleteLimitRequest) (*volleyv1.DeleteLimitResponse, error) {
	if !jobspec.LimitRE.MatchString(req.GetName()) {
		return nil, request.Invalid("name %q is not a valid limit name: %s", request.Clip(req.GetName()), jobspec.LimitNames)
	}
	if !req.GetForce() {
		if err := s.checkUnused(ctx, req.GetName()); err != nil {
			return nil, err
		}
	}
	op := &journalv1.LimitDelete{Name: req.GetName(), Force: req.GetForce()}
	if _, err := s.engine.Do(ctx, &journalv1.Entry{Op: &journalv1.Entry_LimitDelete{LimitDelete: op}}); err != nil {
		return nil, request.ToStatus(err)
	}
	return &volleyv1.DeleteLimitResponse{}, nil
}

// checkUnused rejects the deletion of a limit that jobs use for their requests.
// The state itself checks for jobs that use it for their tasks.
func (s *limitService) checkUnused(ctx context.Context, name string) error {
	var jobs uint64
	err := s.engine.View(ctx, func(st *state.State) {
		if l := st.Limits().Get(name); l != nil && l.Jobs == 0 {
			jobs = countJobsPerLimit(st)[name]
		}
	})
	if err != nil {
		return request.ToStatus(err)
	}
	if jobs > 0 {
		return status.Errorf(codes.FailedPrecondition, "limit %q: %s that %s not ended %s requests under it: wait for them or cancel them, or force it: their requests are then refused",
			name, render.Plural(jobs, "job"), singularOrPlural(jobs, "has", "have"), singularOrPlural(jobs, "makes", "make"))
	}
	return nil
}

func singularOrPlural(n uint64, one, many string) string {
	if n == 1 {
		return one
	}
	return many
}

// ListLimits implements LimitService. Unknown names are ignored.
func (s *limitService) ListLimits(ctx context.Context, req *volleyv1.ListLimitsRequest) (*volleyv1.ListLimitsResponse, error) {
	var limits []*state.Limit
	var jobs map[string]uint64
	if err := s.engine.View(ctx, func(st *state.State) {
		limits, jobs = nil, countJobsPerLimit(st)
		for _, l := range st.Limits().All() {
			if len(req.GetNames()) == 0 || slices.Contains(req.GetNames(), l.Limit.GetName()) {
				limits = append(limits, l)
			}
		}
	}); err != nil {
		return nil, request.ToStatus(err)
	}
	out := &volleyv1.ListLimitsResponse{}
	for _, l := range limits {
		info := s.describeLimit(ctx, l.Limit)
		info.Jobs = jobs[l.Limit.GetName()]
		out.Limits = append(out.Limits, info)
	}
	return out, nil
}

// describeLimit returns a limit with its current use, but without the count of its jobs.
func (s *limitService) describeLimit(ctx context.Context, limit *volleyv1.Limit) *volleyv1.LimitInfo {
	var info *volleyv1.LimitInfo
	if s.permits != nil {
		info = readLimitInfo(ctx, s.engine, s.permits, limit.GetName())
	}
	if info == nil {
		info = &volleyv1.LimitInfo{}
	}
	info.Limit = limit
	return info
}

// readLimitInfo is Permits.LimitInfo as the caller may see it. A server's words may quote a request or its key, so
// they are as private as the output of the job.
func readLimitInfo(ctx context.Context, engine Engine, permits Permits, name string) *volleyv1.LimitInfo {
	info, caller := permits.LimitInfo(ctx, name), request.RightsOf(ctx)
	refusal := info.GetLastRefusal()
	if refusal == nil && len(info.GetPausedKeys()) == 0 || !caller.Certified || caller.IsOperator() {
		return info
	}
	err := engine.View(ctx, func(st *state.State) {
		isHidden := func(job uint64) bool { return st.Job(job) == nil || caller.AccessTo(st, st.Job(job)) == request.SeeJob }
		if refusal != nil && isHidden(refusal.GetJob()) {
			refusal.Reason = ""
		}
		for _, p := range info.GetPausedKeys() {
			if isHidden(p.GetJob()) {
				p.Key, p.Reason = "", ""
				p.Scope = nil
			}
		}
	})
	if err != nil {
		return nil
	}
	return info
}

// countJobsPerLimit counts the unfinished jobs that use each limit, for tasks
// or for requests.
func countJobsPerLimit(st *state.State) map[string]uint64 {
	jobs := map[string]uint64{}
	for id := range st.JobIndex().UsingLimits().All() {
		j := st.Job(id)
		var names []string
		for _, u := range j.Spec.GetLimits() {
			names = append(names, u.GetName())
		}
		for _, u := range requestLimits(j.Spec) {
			if !slices.Contains(names, u.name) {
				names = append(names, u.name)
			}
		}
		for _, name := range names {
			jobs[name]++
		}
	}
	return jobs
}

// Bounds of a limit.
const (
	maxRates    = 8
	maxAmount   = jobspec.MaxRateAmount
	minWindowMS = jobspec.MinWindowMS
	maxWindowMS = jobspec.MaxWindowMS
)

// checkLimit validates a limit and returns a copy with defaults filled in.
// Unknown fields are dropped, so that they do not reach the journal.
func checkLimit(l *volleyv1.Limit) (*volleyv1.Limit, error) {
	switch {
	case !jobspec.LimitRE.MatchString(l.GetName()):
		return nil, request.Invalid("limit.name %q: %s", request.Clip(l.GetName()), jobspec.LimitNames)
	case len(l.GetRates()) > maxRates:
		return nil, request.Invalid("limit.rates has %d entries, at most %d are allowed", len(l.GetRates()), maxRates)
	case l.GetNonReplenishable() && !render.HasConcurrency(l):
		return nil, request.Invalid("limit.non_replenishable: limit %s has no slots that could be used up: give it a concurrency", l.GetName())
	case len(l.GetRates()) == 0 && !render.HasConcurrency(l):
		return nil, request.Invalid("limit %s has neither rates nor a concurrency, and would limit nothing: give it one; to stop all use, pause a limit", l.GetName())
	}
	out := &volleyv1.Limit{
		Name: l.GetName(), Concurrency: l.GetConcurrency(), Paused: l.GetPaused(),
		Shadow: l.GetShadow(), Adaptive: l.GetAdaptive(), Keyed: l.GetKeyed(), Credit: l.GetCredit(), Target: l.GetTarget(),
		ZeroConcurrency: l.GetZeroConcurrency() && l.GetConcurrency() == 0, NonReplenishable: l.GetNonReplenishable(),
		Tags: tags.Sorted(l.GetTags()), AwsJson: l.GetAwsJson(), PausePerCredential: l.GetPausePerCredential(),
	}
	if err := tags.Check(out.GetTags()); err != nil {
		return nil, request.Invalid("limit: %v", err)
	}
	if err := jobspec.CheckLength("limit.aws_json", l.GetAwsJson(), jobspec.MaxAwsJSON); err != nil {
		return nil, err
	}
	for n, r := range l.GetRates() {
		r = &volleyv1.Rate{Dimension: r.GetDimension(), Amount: r.GetAmount(), Money: r.GetMoney(), WindowMs: r.GetWindowMs(), Burst: r.GetBurst(), Calendar: r.GetCalendar()}
		if r.Dimension == "" {
			r.Dimension = state.Requests
		}
		if err := checkRate(n, r); err != nil {
			return nil, err
		}
		if same := slices.IndexFunc(out.Rates, func(o *volleyv1.Rate) bool {
			return o.GetDimension() == r.GetDimension() && o.GetWindowMs() == r.GetWindowMs() && o.GetCalendar() == r.GetCalendar()
		}); same >= 0 {
			return nil, request.Invalid("limit.rates[%d] is of %s in %s, as limit.rates[%d] is: keep the smaller amount", n, r.GetDimension(), formatWindow(r), same)
		}
		out.Rates = append(out.Rates, r)
	}
	if err := setLimitZone(out, l.GetZone()); err != nil {
		return nil, err
	}
	if err := copyPrices(out, l.GetPrices()); err != nil {
		return nil, err
	}
	if l.GetKeepAnswers() != nil {
		keeping, err := answerstore.CheckKeeping(l.GetKeepAnswers())
		if err != nil {
			return nil, err
		}
		out.KeepAnswers = keeping
	}
	if err := checkModes(out); err != nil {
		return nil, err
	}
	return out, nil
}

// setLimitZone gives a limit that has its rates a time zone, in its usual spelling.
func setLimitZone(l *volleyv1.Limit, zone string) error {
	days, err := calendar.New(&volleyv1.BusinessCalendar{Zone: zone})
	switch {
	case err != nil:
		return request.Invalid("limit.%v", err)
	case days.Location().String() == "UTC":
		return nil
	case !render.HasCalendarWindow(l):
		return request.Invalid("limit.zone: limit %s has no calendar window that could begin in %s: give it one, as 1000/calendar-day", l.GetName(), zone)
	}
	l.Zone = days.Location().String()
	return nil
}

// checkModes rejects a mode that would have no effect or conflicts with the
// other settings.
func checkModes(l *volleyv1.Limit) error {
	burst := slices.IndexFunc(l.GetRates(), func(r *volleyv1.Rate) bool { return r.GetBurst() > 1 })
	budget := slices.IndexFunc(l.GetRates(), func(r *volleyv1.Rate) bool { return r.GetCalendar() != 0 })
	windows := slices.ContainsFunc(l.GetRates(), func(r *volleyv1.Rate) bool { return r.GetCalendar() == 0 })
	switch {
	case l.GetShadow() && len(l.GetRates()) == 0:
		return request.Invalid("limit.shadow: limit %s has no rates, and a concurrency is enforced even in shadow mode: give it a rate", l.GetName())
	case l.GetAdaptive() && !windows:
		return request.Invalid("limit.adaptive: limit %s has no rate to adapt: give it one with a window, as 600 in a minute", l.GetName())
	case l.GetTarget() > 0 && !l.GetAdaptive():
		return request.Invalid("limit.target: limit %s is not adaptive, so it ignores the number of requests in flight: make it adaptive, or set a concurrency", l.GetName())
	case l.GetCredit() && !slices.ContainsFunc(l.GetRates(), func(r *volleyv1.Rate) bool { return r.GetDimension() != state.Requests && r.GetCalendar() == 0 }):
		return request.Invalid("limit.credit: every request of limit %s costs what it asked for, so there is nothing to credit: give it a rate of something else with a window, as 90000 tokens in a minute", l.GetName())
	case !l.GetKeyed():
		return nil
	case l.GetPausePerCredential():
		return request.Invalid("limit.pause_per_credential: limit %s is per key, so a refusal pauses its key: leave one of the two out", l.GetName())
	case render.HasConcurrency(l):
		return request.Invalid("limit.keyed: limit %s has a concurrency of %d, which cannot be enforced per key: create a separate limit for it", l.GetName(), l.GetConcurrency())
	case budget >= 0:
		return request.Invalid("limit.keyed: limit.rates[%d] is of %s, which cannot be enforced per key: create a separate limit for it", budget, formatWindow(l.GetRates()[budget]))
	case burst >= 0:
		return request.Invalid("limit.keyed: limit.rates[%d] has a burst of %d, and permits of a key are spread evenly: leave the burst out", burst, l.GetRates()[burst].GetBurst())
	}
	return nil
}

func checkRate(n int, r *volleyv1.Rate) error {
	switch ms, amount := r.GetWindowMs(), r.GetAmount(); {
	case !jobspec.DimensionRE.MatchString(r.GetDimension()) || r.GetDimension() == "name" || r.GetDimension() == "key":
		return request.Invalid("limit.rates[%d].dimension %q: 1 to 63 lower-case letters, digits, '-' and '_', beginning with a letter, and neither \"name\" nor \"key\"; or tokens.input, tokens.cached or tokens.output", n, request.Clip(r.GetDimension()))
	case amount == 0:
		return request.Invalid("limit.rates[%d].amount is 0: to stop all use, pause the limit", n)
	case amount > maxAmountOf(r):
		return request.Invalid("limit.rates[%d].amount %d is more than %d: leave the rate out if nothing is to be limited", n, amount, maxAmountOf(r))
	case r.GetCalendar() != 0:
		return checkCalendar(n, r)
	case ms < minWindowMS || ms > maxWindowMS:
		return request.Invalid("limit.rates[%d].window_ms %d is not in [%d, %d], which is 100ms to 366 days", n, ms, minWindowMS, int64(maxWindowMS))
	case r.GetBurst() > amount:
		return request.Invalid("limit.rates[%d].burst %d is more than its amount %d", n, r.GetBurst(), amount)
	}
	return nil
}

func checkCalendar(n int, r *volleyv1.Rate) error {
	switch c := r.GetCalendar(); {
	case c != volleyv1.Calendar_CALENDAR_DAY && c != volleyv1.Calendar_CALENDAR_MONTH:
		return request.Invalid("limit.rates[%d].calendar %d is not known: there are CALENDAR_DAY and CALENDAR_MONTH", n, c)
	case r.GetWindowMs() != 0:
		return request.Invalid("limit.rates[%d] has both calendar and window_ms %d: set only one of them", n, r.GetWindowMs())
	case r.GetBurst() != 0:
		return request.Invalid("limit.rates[%d].burst %d: all of %s may be used at once: leave the burst out", n, r.GetBurst(), formatWindow(r))
	}
	return nil
}

// formatWindow formats the window of a rate for error messages.
func formatWindow(r *volleyv1.Rate) string {
	switch r.GetCalendar() {
	case volleyv1.Calendar_CALENDAR_DAY:
		return "a calendar day"
	case volleyv1.Calendar_CALENDAR_MONTH:
		return "a calendar month"
	}
	text := (time.Duration(r.GetWindowMs()) * time.Millisecond).String()
	for _, zero := range []string{"m0s", "h0m"} { // 1h0m0s is 1h
		if strings.HasSuffix(text, zero) {
			text = text[:len(text)-2]
		}
	}
	return text
}

const (
	// upstreamVariable, followed by a limit's name in upper case with '_' for
	// '-', holds the URL that the limit applies to. crawlVariable holds the name
	// of the limit under which pages are fetched.
	upstreamVariable = "VOLLEY_UPSTREAM_"
	crawlVariable    = "VOLLEY_CRAWL"
)

// requestLimit is a limit that a job names for the requests of its tasks.
type requestLimit struct {
	field string // the field of the spec, for errors
	name  string
	crawl bool
}

func requestLimits(spec *volleyv1.JobSpec) []requestLimit {
	list := limitsOfEnv(nil, "", spec.GetEnv())
	for n, g := range spec.GetMultiNode().GetGroups() {
		list = limitsOfEnv(list, sharding.GroupField(n), g.GetEnv())
	}
	for _, h := range spec.GetProxy() {
		list = append(list, requestLimit{"proxy", h.GetLimit(), h.GetHost() == hostpattern.Any})
	}
	if name := dataset.WebLimitOf(spec); name == dataset.DefaultWebLimit {
		list = append(list, requestLimit{"map.files", name, true})
	}
	return list
}

// defaultWebRate is how many requests each site gets in a second under dataset.DefaultWebLimit, from all workers together.
const defaultWebRate = 10

// createDefaultWebLimit creates that limit if a job needs it. An operator may have done so, with another rate.
func createDefaultWebLimit(ctx context.Context, eng Engine, spec *volleyv1.JobSpec) error {
	if dataset.WebLimitOf(spec) != dataset.DefaultWebLimit {
		return nil
	}
	exists := false
	noteExistence := func(st *state.State) { exists = st.Limits().Get(dataset.DefaultWebLimit) != nil }
	if err := eng.View(ctx, noteExistence); err != nil || exists {
		return err
	}
	l, err := checkLimit(&volleyv1.Limit{Name: dataset.DefaultWebLimit, Keyed: true, Rates: []*volleyv1.Rate{{Amount: defaultWebRate, WindowMs: 1000}}})
	if err != nil {
		return err
	}
	ctx = engine.WithCallKey(ctx, "") // the receipt of the call is for its job
	_, putErr := eng.Do(ctx, &journalv1.Entry{Op: &journalv1.Entry_LimitPut{LimitPut: &journalv1.LimitPut{Limit: l, Create: true}}})
	if err := eng.View(ctx, noteExistence); err != nil || exists { // another submit may have been faster
		return err
	}
	return putErr
}

func limitsOfEnv(list []requestLimit, field string, env []*volleyv1.EnvVar) []requestLimit {
	for _, e := range env {
		name, upstream := strings.CutPrefix(e.GetName(), upstreamVariable)
		switch {
		case upstream:
			list = append(list, requestLimit{field + "env." + e.GetName(), strings.ToLower(strings.ReplaceAll(name, "_", "-")), false})
		case e.GetName() == crawlVariable && !strings.Contains(e.GetValue(), "{"): // a template gives each task its own limit
			list = append(list, requestLimit{field + "env." + e.GetName(), e.GetValue(), true})
		}
	}
	return list
}

func (u *requestLimit) check(l *state.Limit) error {
	how := fmt.Sprintf("'volley limit create %s --rate 600/1m'", request.Clip(u.name))
	if u.crawl {
		how = fmt.Sprintf("'volley limit create %s --per-key --rate 1/2s'", request.Clip(u.name))
	}
	switch {
	case l == nil:
		return refusal.WithSubject(request.Invalid("%s: there is no limit %q: make it with %s, or correct the name", u.field, request.Clip(u.name), how), refusal.UnknownLimit, u.name)
	case u.crawl && !l.Limit.GetKeyed():
		return request.Invalid("%s: limit %q is shared by all sites, but a crawler needs a rate for each site: create a limit with --per-key", u.field, u.name)
	case !u.crawl && l.Limit.GetKeyed():
		return request.Invalid("%s: limit %q has its rates for each key, but requests to a URL have no key: create a limit without --per-key", u.field, u.name)
	}
	return nil
}
