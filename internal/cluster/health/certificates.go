// SPDX-License-Identifier: Apache-2.0

package health

import (
	"time"

	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// authorityNotice leaves the time to move to a new cluster.
const authorityNotice = 180 * 24 * time.Hour

// Validity is the lifetime of a certificate, in Unix milliseconds.
type Validity struct{ Issued, Ends int64 }

// isOverdue reports whether a renewal has been missed, which is due at two thirds of the lifetime at the latest.
func (v Validity) isOverdue(now int64) bool { return v.Ends > 0 && v.Ends-now < (v.Ends-v.Issued)/4 }

func describeExpiry(ends, now int64) string {
	if ends <= now {
		return "expired on " + time.UnixMilli(ends).UTC().Format(time.RFC3339)
	}
	return "expires in " + render.Duration((time.Duration(ends-now) * time.Millisecond).Truncate(time.Second))
}

const missedRenewal = ", and should have been renewed at two thirds of its lifetime"

func describeNodeRenewal(f *Facts, n Node) string {
	if now := f.Now.UnixMilli(); n.Certificate.isOverdue(now) {
		return "its certificate " + describeExpiry(n.Certificate.Ends, now) + missedRenewal
	}
	return ""
}

// describeCoordinatorRenewal goes by the coordinator's own clock, as its renewal does.
func describeCoordinatorRenewal(c *volleyv1.Coordinator) string {
	v := Validity{Issued: c.GetCertificateIssuedAt(), Ends: c.GetCertificateEndsAt()}
	if v.isOverdue(c.GetTimeMs()) && v.Ends > c.GetTimeMs() {
		return "it " + describeExpiry(v.Ends, c.GetTimeMs()) + missedRenewal
	}
	return ""
}

func describeExpiredCoordinator(c *volleyv1.Coordinator) string {
	if ends := c.GetCertificateEndsAt(); ends > 0 && ends <= c.GetTimeMs() {
		return "it " + describeExpiry(ends, c.GetTimeMs())
	}
	return ""
}

func describeAuthority(f *Facts) string {
	if !f.AuthorityEnds.IsZero() && f.AuthorityEnds.Sub(f.Now) < authorityNotice {
		return "the cluster's certificate authority " + describeExpiry(f.AuthorityEnds.UnixMilli(), f.Now.UnixMilli())
	}
	return ""
}

func describeLastAdmin(f *Facts) string {
	switch now := f.Now.UnixMilli(); {
	case f.AuthorityEnds.IsZero():
		return ""
	case f.LastAdmin.Ends <= now:
		return "no admin has a valid login"
	case f.LastAdmin.isOverdue(now):
		return "the last admin's login " + describeExpiry(f.LastAdmin.Ends, now)
	}
	return ""
}
