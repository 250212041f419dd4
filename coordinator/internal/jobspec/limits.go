// SPDX-License-Identifier: Apache-2.0

package jobspec

import (
	"slices"
	"strings"
	"unicode"

	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/text/hostpattern"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// The names of limits, and of the dimensions of their costs.
var (
	LimitRE     = lazyregexp.New(`^[a-z][a-z0-9-]{0,62}$`)
	DimensionRE = lazyregexp.New(`^([a-z][a-z0-9_-]{0,62}|tokens\.(input|cached|output))$`)
)

// LimitNames says in an error what LimitRE matches.
const LimitNames = "1 to 63 lower-case letters, digits and '-', beginning with a letter"

// Bounds of a rate. A window below a tenth of a second is shorter than the
// allowed delay of a permit. One above a leap year is a mistake in the unit.
const (
	MaxRateAmount = 1_000_000_000_000
	MinWindowMS   = 100
	MaxWindowMS   = 366 * 24 * 3600 * 1000
)

func checkStartRate(spec *volleyv1.JobSpec) error {
	switch r := spec.GetStartRate(); {
	case r == nil:
	case r.GetStarts() == 0 || r.GetStarts() > MaxRateAmount:
		return request.Invalid("start_rate.starts %d must be from 1 to 10^12", r.GetStarts())
	case r.GetWindowMs() < MinWindowMS || r.GetWindowMs() > MaxWindowMS:
		return request.Invalid("start_rate.window_ms %d must be from %d ms to 366 days", r.GetWindowMs(), MinWindowMS)
	case spec.GetMultiNode() != nil:
		return request.Invalid("start_rate is for single tasks: the ranks of a multi-node job start together")
	case spec.GetSpace().GetMap().GetServe():
		return request.Invalid("start_rate excludes map.serve: a warm program starts once for many tasks")
	case spec.GetFlow() != nil:
		return request.Invalid("start_rate is not for a flow: give it to the steps")
	}
	return nil
}

// checkLimitUses validates the limits field of a spec. The state checks that
// the limits exist and can grant the costs.
func checkLimitUses(spec *volleyv1.JobSpec) error {
	switch n := len(spec.GetLimits()); {
	case n == 0:
		return nil
	case n > maxUses:
		return request.Invalid("limits has %d entries, at most %d are allowed", n, maxUses)
	case spec.GetMultiNode() != nil:
		return request.Invalid("limits is for single tasks: the ranks of a multi-node job start together, and would wait for each other's permits")
	}
	for n, u := range spec.GetLimits() {
		if !LimitRE.MatchString(u.GetName()) {
			return request.Invalid("limits[%d]: %q is not the name of a limit: %s", n, request.Clip(u.GetName()), LimitNames)
		}
		if slices.ContainsFunc(spec.GetLimits()[:n], func(o *volleyv1.LimitUse) bool { return o.GetName() == u.GetName() }) {
			return request.Invalid("limits[%d]: %s is there twice", n, u.GetName())
		}
		if err := checkLimitKey(n, u); err != nil {
			return err
		}
		for k, c := range u.GetCosts() {
			switch {
			case c.GetDimension() == state.Requests:
				return request.Invalid("limits[%d]: a task always costs one of %q: leave it out", n, state.Requests)
			case !DimensionRE.MatchString(c.GetDimension()):
				return request.Invalid("limits[%d]: %q is not a valid dimension: want 1 to 63 lower-case letters, digits, '-' and '_'", n, request.Clip(c.GetDimension()))
			case c.GetAmount() == 0:
				return request.Invalid("limits[%d]: a cost of 0 %s: leave it out", n, c.GetDimension())
			case slices.ContainsFunc(u.GetCosts()[:k], func(o *volleyv1.Cost) bool { return o.GetDimension() == c.GetDimension() }):
				return request.Invalid("limits[%d]: the cost of %s is there twice", n, c.GetDimension())
			}
		}
	}
	return nil
}

// checkLimitKey validates the key and spacing of a use of a limit.
func checkLimitKey(n int, u *volleyv1.LimitUse) error {
	switch key, ms := u.GetKey(), u.GetSpacingMs(); {
	case len(key) > maxLimitKey:
		return request.Invalid("limits[%d].key has %d bytes, at most %d are allowed: name the domain, not the whole URL", n, len(key), maxLimitKey)
	case strings.ContainsFunc(key, func(r rune) bool { return !unicode.IsGraphic(r) }):
		return request.Invalid("limits[%d].key %q has unprintable characters", n, request.Clip(key))
	case ms < 0 || ms > maxSpacingMS:
		return request.Invalid("limits[%d].spacing_ms %d is not in [0, %d], which is up to an hour", n, ms, maxSpacingMS)
	case ms > 0 && key == "":
		return request.Invalid("limits[%d].spacing_ms is for limits with keys, and no key is named", n)
	}
	return nil
}

// maxUses is how many limits a job may name.
const maxUses = 8

const (
	// maxLimitKey is the maximum length of a domain name.
	maxLimitKey = 253
	// maxSpacingMS is an hour.
	maxSpacingMS = 3600 * 1000
)

// checkProxy validates the proxy field of a spec. The API checks that the limits exist.
func checkProxy(spec *volleyv1.JobSpec) error {
	if n := len(spec.GetProxy()); n > hostpattern.MaxPerJob {
		return request.Invalid("proxy has %d entries, at most %d are allowed", n, hostpattern.MaxPerJob)
	}
	for n, h := range spec.GetProxy() {
		switch host, err := hostpattern.Parse(h.GetHost()); {
		case err != nil:
			return request.Invalid("proxy[%d]: %q: %v", n, request.Clip(h.GetHost()), err)
		case host != h.GetHost():
			return request.Invalid("proxy[%d]: write %q as %q", n, request.Clip(h.GetHost()), host)
		case slices.ContainsFunc(spec.GetProxy()[:n], func(o *volleyv1.ProxiedHost) bool { return o.GetHost() == host }):
			return request.Invalid("proxy[%d]: %s is there twice", n, host)
		case !LimitRE.MatchString(h.GetLimit()):
			return request.Invalid("proxy[%d]: %q is not the name of a limit: %s", n, request.Clip(h.GetLimit()), LimitNames)
		}
	}
	return nil
}
