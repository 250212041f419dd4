// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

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
	return list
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

// checkRequestLimits rejects a job that names an unknown limit for its
// requests, since every request would be refused. The state cannot check this:
// it must accept entries from coordinators that did not check.
func (s *submitter) checkRequestLimits(ctx context.Context, spec *volleyv1.JobSpec) error {
	list := requestLimits(spec)
	if len(list) == 0 {
		return nil
	}
	var refused error
	err := s.engine.View(ctx, func(st *state.State) {
		refused = nil
		for _, u := range list {
			if refused = u.check(st.Limits().Get(u.name)); refused != nil {
				return
			}
		}
	})
	if err != nil {
		return toStatus(err)
	}
	return refused
}

func (u *requestLimit) check(l *state.Limit) error {
	how := fmt.Sprintf("'volley limit create %s --rate 600/1m'", clip(u.name))
	if u.crawl {
		how = fmt.Sprintf("'volley limit create %s --per-key --rate 1/2s'", clip(u.name))
	}
	switch {
	case l == nil:
		return invalid("%s: there is no limit %q: make it with %s, or correct the name", u.field, clip(u.name), how)
	case u.crawl && !l.Limit.GetKeyed():
		return invalid("%s: limit %q is shared by all sites, but a crawler needs a rate for each site: create a limit with --per-key", u.field, u.name)
	case !u.crawl && l.Limit.GetKeyed():
		return invalid("%s: limit %q has its rates for each key, but requests to a URL have no key: create a limit without --per-key", u.field, u.name)
	}
	return nil
}

// checkUnused rejects the deletion of a limit that jobs use for their requests.
// The state itself checks for jobs that use it for their tasks.
func (s *limitService) checkUnused(ctx context.Context, name string) error {
	var jobs uint64
	err := s.engine.View(ctx, func(st *state.State) {
		if l := st.Limits().Get(name); l != nil && l.Jobs == 0 {
			jobs = jobsUnder(st)[name]
		}
	})
	if err != nil {
		return toStatus(err)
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

// countJobsPerLimit counts the unfinished jobs that use each limit, for tasks
// or for requests.
func jobsUnder(st *state.State) map[string]uint64 {
	jobs := map[string]uint64{}
	for _, id := range st.JobIDs() {
		j := st.Job(id)
		if j.Terminal() {
			continue
		}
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
