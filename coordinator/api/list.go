// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"encoding/base64"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/dispatch"
	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/internal/causes"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/internal/taskwaits"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/aws/awsid"
	"github.com/volley-batch/volley/internal/cluster/refusal"
	"github.com/volley-batch/volley/internal/cluster/secret"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// jobLister serves ListJobs.
type jobLister struct {
	engine  Engine
	secrets *secret.Keeper
	images  *dispatch.Images
	waits   *taskwaits.Registry

	ageLimit engine.AgeLimit
}

// ListJobs implements JobService.
func (l *jobLister) ListJobs(ctx context.Context, req *volleyv1.ListJobsRequest) (*volleyv1.ListJobsResponse, error) {
	size, err := pageSize(req.GetPageSize())
	if err != nil {
		return nil, err
	}
	if err := checkList(req); err != nil {
		return nil, err
	}
	who, err := request.CallerOf(ctx)
	if err != nil {
		return nil, err
	}
	if req.GetMine() {
		if req.User = who.User; req.GetUser() == "" {
			return nil, request.Invalid("mine: the caller is unknown: name the user")
		}
	}
	if req.GetSort() == volleyv1.JobSort_JOB_SORT_NEXT_TO_START {
		return l.listNextToStart(ctx, who, req, size)
	}
	sorted := fmt.Sprintf("jobs-%d-%t", req.GetSort(), req.GetAscending())
	byMeaning := isNameLookup(req)
	if byMeaning {
		sorted = nameLookupOrder
	}
	var after *cursor
	if req.GetPageToken() != "" {
		c, err := parseToken(req.GetPageToken(), sorted)
		if err != nil {
			return nil, err
		}
		after = &c
	}
	search := &jobSearch{req: req, who: who, order: sorted, after: after, limit: size + 1}

	out := &volleyv1.ListJobsResponse{}
	for complete := false; !complete; {
		if err := l.engine.View(ctx, func(st *state.State) {
			if byMeaning {
				search.found, complete = findMeantFirst(st, request.RightsOf(ctx), req.GetName(), after, size+1), true
			} else if complete = search.searchMore(st, jobsPerSearchStep); !complete {
				return
			}
			ages := l.ageLimit.Forecast(st)
			for n, c := range search.found {
				if n == size {
					out.NextPageToken = search.found[n-1].token()
					break
				}
				// An earlier step may have found a job that has since changed, or was deleted.
				if j := st.Job(c.id); j != nil && (byMeaning || matchesList(req, j, search.sortTime(j))) {
					out.Jobs = append(out.Jobs, l.presentListedJob(st, who, j, ages))
				}
			}
		}); err != nil {
			return nil, request.ToStatus(err)
		}
	}
	return out, nil
}

func (l *jobLister) listNextToStart(ctx context.Context, who request.Caller, req *volleyv1.ListJobsRequest, size int) (*volleyv1.ListJobsResponse, error) {
	if req.GetPageToken() != "" {
		return nil, refusal.WithReason(request.Invalid("page_token %q: sort %s has one page only", request.Clip(req.GetPageToken()), req.GetSort()), refusal.BadPageToken)
	}
	out := &volleyv1.ListJobsResponse{}
	if err := l.engine.View(ctx, func(st *state.State) {
		ages := l.ageLimit.Forecast(st)
		for _, id := range findNextToStart(st, who, req, size) {
			j := st.Job(id)
			out.Jobs = append(out.Jobs, l.presentListedJob(st, who, j, ages))
		}
	}); err != nil {
		return nil, request.ToStatus(err)
	}
	return out, nil
}

func (l *jobLister) presentListedJob(st *state.State, who request.Caller, j *state.Job, ages *engine.AgeForecast) *volleyv1.Job {
	job := presentJob(who.AccessTo(st, j), liveJob(st, j, l.images, l.waits, ages))
	maskOfSpec(l.secrets, j.Spec).maskJob(job)
	job.Failure = causes.Finder{State: st, Caller: who, Secrets: l.secrets}.OfJob(j)
	return job
}

func checkList(req *volleyv1.ListJobsRequest) error {
	if _, ok := volleyv1.JobSort_name[int32(req.GetSort())]; !ok {
		return request.Invalid("sort %s is not known", req.GetSort())
	}
	if req.GetMine() && req.GetUser() != "" {
		return request.Invalid("mine and user %q exclude each other", request.Clip(req.GetUser()))
	}
	if req.GetSince() < 0 || req.GetUntil() < 0 {
		return request.Invalid("since %d and until %d must not be negative: they are Unix milliseconds", req.GetSince(), req.GetUntil())
	}
	if star := strings.IndexByte(req.GetName(), '*'); star >= 0 && star != len(req.GetName())-1 {
		return request.Invalid("name %q: '*' may be at the end only", request.Clip(req.GetName()))
	}
	return checkStates(req.GetStates())
}

func checkStates(states []volleyv1.JobState) error {
	for n, st := range states {
		if _, ok := volleyv1.JobState_name[int32(st)]; !ok || st == volleyv1.JobState_JOB_STATE_UNSPECIFIED {
			return request.Invalid("states[%d] %s is not a state", n, st)
		}
	}
	return nil
}

func matchesList(req *volleyv1.ListJobsRequest, j *state.Job, at int64) bool {
	if j.IsPointJob() || req.GetFlows() && j.Spec.GetFlow() == nil {
		return false
	}
	if len(req.GetStates()) > 0 && !slices.Contains(req.GetStates(), listedState(req, j)) {
		return false
	}
	if j.IsCompanion() || req.GetQueue() != "" && j.Spec.GetQueue() != req.GetQueue() {
		return false
	}
	if req.GetUser() != "" && j.User != req.GetUser() {
		return false
	}
	if !matchesName(req.GetName(), j.Name(), req.GetIgnoreCase()) || !matchesDefinition(req.GetDefinition(), j.Spec.GetOrigin().GetDefinition()) {
		return false
	}
	if s := req.GetSearch(); s != "" && !strings.Contains(strings.ToLower(j.Name()), strings.ToLower(s)) && s != j.IDString() {
		return false
	}
	if share := req.GetShareIdentifier(); share != "" && j.Spec.GetAws().GetShareIdentifier() != share {
		return false
	}
	if limit := req.GetLimit(); limit != "" && !slices.ContainsFunc(j.Spec.GetLimits(), func(u *volleyv1.LimitUse) bool { return u.GetName() == limit }) {
		return false
	}
	for _, want := range req.GetLabels() {
		if !slices.ContainsFunc(j.Spec.GetLabels(), func(l *volleyv1.Label) bool {
			return l.GetKey() == want.GetKey() && l.GetValue() == want.GetValue()
		}) {
			return false
		}
	}
	// A job that has not started or ended has no such time, and matches no
	// interval.
	if (req.GetSince() > 0 || req.GetUntil() > 0) && at == 0 {
		return false
	}
	return (req.GetSince() == 0 || at >= req.GetSince()) && (req.GetUntil() == 0 || at < req.GetUntil())
}

// mayMatch reports false if the request filters by something that the caller may not see of the job.
// It also applies label_or_tag, since labels are public and tags are not.
func mayMatch(st *state.State, who request.Caller, req *volleyv1.ListJobsRequest, j *state.Job) bool {
	if pair := req.GetLabelOrTag(); pair != "" && !hasPair(j.Spec.GetLabels(), pair) {
		return hasPair(j.Tags(), pair) && who.AccessTo(st, j) > request.SeeJob
	}
	return req.GetDefinition() == "" && req.GetShareIdentifier() == "" || who.AccessTo(st, j) > request.SeeJob
}

// hasPair reports whether labels or tags have KEY or KEY=VALUE.
func hasPair[P interface {
	GetKey() string
	GetValue() string
}](pairs []P, wanted string) bool {
	return slices.ContainsFunc(pairs, func(p P) bool { return wanted == p.GetKey() || wanted == p.GetKey()+"="+p.GetValue() })
}

// listedState is the state of a job as the request means its states.
func listedState(req *volleyv1.ListJobsRequest, j *state.Job) volleyv1.JobState {
	if req.GetAwsStates() {
		return awsid.State(j.State(), j.Array, len(j.Spec.GetLimits()) > 0)
	}
	return j.State()
}

// matchesName reports whether a name matches a pattern: any if that is empty, and any suffix for a final '*'.
func matchesName(pattern, name string, ignoreCase bool) bool {
	pattern, star := strings.CutSuffix(pattern, "*")
	if star || pattern == "" {
		name = name[:min(len(name), len(pattern))]
	}
	return name == pattern || ignoreCase && strings.EqualFold(name, pattern)
}

// matchesDefinition applies ListJobsRequest.definition to a job's NAME:REVISION.
func matchesDefinition(pattern, definition string) bool {
	name, _, _ := strings.Cut(definition, ":")
	return pattern == "" || pattern == definition || definition != "" && matchesName(pattern, name, false)
}

const (
	defaultPage = 100
	maxPage     = 1000
)

func pageSize(n int32) (int, error) {
	if n < 0 || n > maxPage {
		return 0, status.Errorf(codes.InvalidArgument, "page_size %d is not in [1, %d]", n, maxPage)
	}
	if n == 0 {
		return defaultPage, nil
	}
	return int(n), nil
}

// cursor is where a page ended: the sort time and the id of its last job. It is
// a position, not a row count, so that jobs added or deleted between two pages
// neither repeat nor hide others.
type cursor struct {
	// order names the sort order. A cursor is valid only for that order.
	order string
	at    int64
	id    uint64
}

func (c cursor) token() string {
	return base64.RawURLEncoding.EncodeToString(fmt.Appendf(nil, "%s.%d.%d", c.order, c.at, c.id))
}

func parseToken(token, order string) (c cursor, err error) {
	b, err := base64.RawURLEncoding.DecodeString(token)
	parts := strings.Split(string(b), ".")
	if err == nil && len(parts) == 3 {
		c.order = parts[0]
		c.at, err = strconv.ParseInt(parts[1], 10, 64)
		if err == nil {
			c.id, err = strconv.ParseUint(parts[2], 10, 64)
		}
		if err == nil && c.order == order && c.token() == token {
			return c, nil
		}
	}
	return cursor{}, refusal.WithReason(request.Invalid("page_token %q does not belong to this listing: start again without one", request.Clip(token)), refusal.BadPageToken)
}
