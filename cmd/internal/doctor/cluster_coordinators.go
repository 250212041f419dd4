// SPDX-License-Identifier: Apache-2.0

package doctor

import (
	"fmt"
	"slices"
	"time"

	"github.com/volley-batch/volley/internal/cluster/health"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// describeSoundCoordinators returns a finding for each check of the coordinators that is not among the problems.
func describeSoundCoordinators(list []*volleyv1.Coordinator, problems Report) (r Report) {
	for _, c := range list {
		if c.GetUnreachable() != "" {
			continue
		}
		name := render.Clean(c.GetId())
		r.ok("coordinator", name, "at %s, %s records behind, log of %s", c.GetAddr(), render.Count(c.GetLag()), render.Bytes(c.GetLogBytes()))
		if c.GetClockErrorMs() > 0 { // not the leader itself
			_, text := health.CompareWithLeaderClock(c)
			r.ok("clocks", name, "%s", text)
		}
		if c.GetCertificateEndsAt() > 0 && c.GetTimeMs() > 0 {
			left := time.Duration(c.GetCertificateEndsAt()-c.GetTimeMs()) * time.Millisecond
			r.ok("certificate", name, "valid for %s more", render.Duration(left.Truncate(time.Second)))
		}
	}
	if q := health.CountQuorum(list); q.Voters > 0 {
		if q.Leaders > 1 {
			r.ok("leader", "", "it is just changing")
		} else {
			r.ok("leader", "", "there is one")
		}
		r.ok("majority", "", "%s, %d may fail", plural(q.Up, "voting coordinator is up", "voting coordinators are up"), q.Up-q.Needed)
	}
	return slices.DeleteFunc(r, func(sound Finding) bool {
		return slices.ContainsFunc(problems, func(p Finding) bool { return p.Check == sound.Check && p.Subject == sound.Subject })
	})
}

// compareVersions warns of coordinators whose version is not this program's.
func compareVersions(list []*volleyv1.Coordinator, version string) (r Report) {
	var others []string
	for _, c := range list {
		if c.GetUnreachable() == "" && c.GetVersion() != version {
			others = append(others, render.Clean(c.GetId()+" ("+c.GetVersion()+")"))
		}
	}
	if len(others) > 0 {
		r.warn("version", finding.CoordinatorVersionDiffers.NewWithRemedy("", fmt.Sprintf("this program is %s, others are: %s", version, abbreviateNames(others)),
			"upgrade to the same version, the leader last"))
	}
	return r
}
