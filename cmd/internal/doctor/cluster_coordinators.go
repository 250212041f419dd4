// SPDX-License-Identifier: Apache-2.0

package doctor

import (
	"slices"
	"time"

	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxFollowerLag is a lag, in records, that a healthy follower never has for long.
const maxFollowerLag = 10_000

// Coordinators checks the coordinators of a cluster, as its leader lists them. version is this
// program's.
func Coordinators(list []*volleyv1.Coordinator, version string) (r Report) {
	leaders, voters, there := 0, 0, 0
	var other []string
	for _, c := range list {
		name := render.Clean(c.GetId())
		switch {
		case c.GetUnreachable() != "":
			r.warn("coordinator", name, "start it; if it is gone for good, remove it with `volley coordinator leave`", "it is unreachable at %s: %s", c.GetAddr(), render.Clean(c.GetUnreachable()))
		case c.GetAuditError() != "":
			r.fail("coordinator", name, "fix the disk of its data directory: it recovers once the log can be written", "its audit log cannot be written, so it refuses changes: %s", render.Clean(c.GetAuditError()))
		case c.GetLag() > maxFollowerLag:
			r.warn("coordinator", name, "check its disk (`volley doctor --data` there) and the network to it", "it is %s records behind the leader", render.Count(c.GetLag()))
		case c.GetDiskFreeBytes() > 0 && c.GetDiskFreeBytes() < lowFreeBytes:
			r.warn("coordinator", name, "free some space before it runs out", "%s are free on its disk", render.Bytes(c.GetDiskFreeBytes()))
		default:
			r.ok("coordinator", name, "at %s, %s records behind, log of %s", c.GetAddr(), render.Count(c.GetLag()), render.Bytes(c.GetLogBytes()))
		}
		if c.GetUnreachable() == "" {
			checkMemberClock(&r, name, c)
			checkMemberCertificate(&r, name, c)
		}
		if c.GetLeader() {
			leaders++
		}
		if c.GetVoter() {
			voters++
			if c.GetUnreachable() == "" {
				there++
			}
		}
		if c.GetUnreachable() == "" && c.GetVersion() != version {
			other = append(other, name+" ("+render.Clean(c.GetVersion())+")")
		}
	}
	slices.Sort(other)
	switch {
	case leaders == 0:
		r.fail("leader", "", "check the logs of the coordinators: a majority of them must reach each other", "there is no leader")
	case leaders > 1:
		r.warn("leader", "", "run doctor again: two leaders last only for a moment", "%d coordinators claim to be the leader", leaders)
	default:
		r.ok("leader", "", "there is one")
	}
	need := voters/2 + 1
	switch {
	case voters == 0: // no leader, reported above
	case there < need:
		r.fail("majority", "", "start the others", "%d of %d voting coordinators are up, %d are needed", there, voters, need)
	case voters > 1 && there == need:
		r.warn("majority", "", "restart the ones that are down: one more failure stops the cluster", "%d of %d voting coordinators are up, the minimum", there, voters)
	default:
		r.ok("majority", "", "%s, %d may fail", plural(there, "voting coordinator is up", "voting coordinators are up"), there-need)
	}
	if voters == 2 {
		r.warn("majority", "", "run one or three coordinators", "with two coordinators the cluster stops when either fails")
	}
	if len(other) > 0 {
		r.warn("version", "", "upgrade to the same version, the leader last", "this program is %s, others are: %s", version, abbreviateNames(other))
	}
	return r
}

// checkMemberClock compares the clock of a coordinator with that of the leader: a new leader whose
// clock is behind issues certificates that are not valid yet, and applies schedules and deadlines
// late.
func checkMemberClock(r *Report, name string, c *volleyv1.Coordinator) {
	if c.GetClockErrorMs() == 0 { // the leader itself, or one that does not report its time
		return
	}
	ahead := time.Duration(c.GetClockAheadMs()) * time.Millisecond
	within := time.Duration(c.GetClockErrorMs()) * time.Millisecond
	checkClockOffset(r, name, "the leader's", ahead, within)
}

// checkMemberCertificate reports a coordinator that has not renewed its certificate.
func checkMemberCertificate(r *Report, name string, c *volleyv1.Coordinator) {
	if c.GetCertificateEndsAt() == 0 || c.GetTimeMs() == 0 {
		return
	}
	end := time.UnixMilli(c.GetCertificateEndsAt())
	life := end.Sub(time.UnixMilli(c.GetCertificateIssuedAt()))
	left := end.Sub(time.UnixMilli(c.GetTimeMs())) // by the member's clock, which its renewal uses
	const remedy = "check its log: renewal needs a leader"
	switch {
	case left <= 0:
		r.fail("certificate", name, remedy, "it expired on %s", end.UTC().Format(time.RFC3339))
	case left < life/4:
		r.warn("certificate", name, remedy, "it expires in %s, and should have been renewed at two thirds of its lifetime", render.Duration(left.Truncate(time.Second)))
	default:
		r.ok("certificate", name, "valid for %s more", render.Duration(left.Truncate(time.Second)))
	}
}
