// SPDX-License-Identifier: Apache-2.0

package health

import (
	"fmt"
	"time"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// maxFollowerLag is a lag, in records, that a healthy follower never has for long.
	maxFollowerLag = 10_000
	lowFreeBytes   = 1 << 30
	// Clocks that differ by so much make deadlines and certificates come early or late.
	skewedBy = time.Second
	wrongBy  = 30 * time.Second
)

// Quorum counts coordinators.
type Quorum struct {
	Leaders, Voters int
	// Up is how many voters answer, and Needed how many must.
	Up, Needed int
}

// CountQuorum counts the coordinators that the leader has listed.
func CountQuorum(list []*volleyv1.Coordinator) (q Quorum) {
	for _, c := range list {
		if c.GetLeader() {
			q.Leaders++
		}
		if c.GetVoter() {
			q.Voters++
		}
		if c.GetVoter() && c.GetUnreachable() == "" {
			q.Up++
		}
	}
	q.Needed = q.Voters/2 + 1
	return q
}

func describeNoLeader(f *Facts) string {
	if len(f.Coordinators) > 0 && CountQuorum(f.Coordinators).Leaders == 0 {
		return "there is no leader"
	}
	return ""
}

func describeNoMajority(f *Facts) string {
	if q := CountQuorum(f.Coordinators); q.Voters > 0 && q.Up < q.Needed {
		return fmt.Sprintf("%d of %d voting coordinators are up, %d are needed", q.Up, q.Voters, q.Needed)
	}
	return ""
}

func describeBareMajority(f *Facts) string {
	if q := CountQuorum(f.Coordinators); q.Voters > 1 && q.Up == q.Needed {
		return fmt.Sprintf("%d of %d voting coordinators are up, the minimum", q.Up, q.Voters)
	}
	return ""
}

func describeTwoCoordinators(f *Facts) string {
	if CountQuorum(f.Coordinators).Voters == 2 {
		return "with two coordinators the cluster stops when either fails"
	}
	return ""
}

func ofCoordinators(describe func(*volleyv1.Coordinator) string) finder {
	return func(f *Facts) map[string]string {
		texts := map[string]string{}
		for _, c := range f.Coordinators {
			texts[c.GetId()] = describe(c)
		}
		return texts
	}
}

func describeLostCoordinator(c *volleyv1.Coordinator) string {
	if c.GetUnreachable() != "" {
		return fmt.Sprintf("it is unreachable at %s: %s", c.GetAddr(), c.GetUnreachable())
	}
	return ""
}

func describeAuditLog(c *volleyv1.Coordinator) string {
	if c.GetAuditError() != "" {
		return "its audit log cannot be written, so it refuses changes: " + c.GetAuditError()
	}
	return ""
}

func describeLag(c *volleyv1.Coordinator) string {
	if c.GetLag() > maxFollowerLag {
		return fmt.Sprintf("it is %s records behind the leader", render.Count(c.GetLag()))
	}
	return ""
}

func describeFullCoordinatorDisk(c *volleyv1.Coordinator) string {
	if c.GetDiskLow() {
		return render.Bytes(c.GetDiskFreeBytes()) + " are free on its disk, which is too full for new jobs"
	}
	return ""
}

func describeLowCoordinatorDisk(c *volleyv1.Coordinator) string {
	if free := c.GetDiskFreeBytes(); !c.GetDiskLow() && free > 0 && free < lowFreeBytes {
		return render.Bytes(free) + " are free on its disk"
	}
	return ""
}

func describeCoordinatorStore(c *volleyv1.Coordinator) string {
	return describeStoreError(c.GetStoreError())
}

func describeClockOf(kind *finding.Kind) func(*volleyv1.Coordinator) string {
	return func(c *volleyv1.Coordinator) string {
		if found, text := CompareWithLeaderClock(c); found == kind {
			return text
		}
		return ""
	}
}

// CompareWithLeaderClock is CompareClocks for a coordinator. A new leader whose clock is behind issues certificates
// that are not valid yet, and applies schedules and deadlines late.
func CompareWithLeaderClock(c *volleyv1.Coordinator) (kind *finding.Kind, text string) {
	return CompareClocks("the leader's", time.Duration(c.GetClockAheadMs())*time.Millisecond, time.Duration(c.GetClockErrorMs())*time.Millisecond)
}

// CompareClocks judges a clock that is ahead of another (negative: behind). within is the measurement's error.
// kind is ClockWrong, ClockSkewed, or nil if they agree.
func CompareClocks(other string, ahead, within time.Duration) (kind *finding.Kind, text string) {
	sure := max(ahead.Abs()-within, 0)
	side := "ahead of"
	if ahead < 0 {
		side = "behind"
	}
	text = fmt.Sprintf("its clock is %s %s %s", render.Duration(sure.Truncate(time.Millisecond)), side, other)
	switch {
	case sure >= wrongBy:
		return finding.ClockWrong, text + ": certificates may not be valid yet"
	case sure >= skewedBy:
		return finding.ClockSkewed, text
	}
	return nil, fmt.Sprintf("its clock and %s agree within %s", other, (sure + within).Round(100*time.Microsecond))
}
