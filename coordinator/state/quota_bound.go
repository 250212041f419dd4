// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"math"
	"strconv"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// QuotaResource is one of the things that a quota bounds.
type QuotaResource uint8

// CPUs and GPUs are counted in thousandths. All but QuotaJobs are about the tasks that leases may
// run at once; QuotaJobs is about jobs that have not ended.
const (
	QuotaCPUs QuotaResource = iota
	QuotaGPUs
	QuotaTasks
	QuotaJobs
	quotaResources
)

// Unlimited in a quota exempts its subject from the bound of the default.
const Unlimited = math.MaxUint64

// String is the name of the resource in the flags of `volley quota set`.
func (r QuotaResource) String() string { return [...]string{"cpus", "gpus", "tasks", "jobs"}[r] }

// Number formats an amount without its unit: "0.5".
func (r QuotaResource) Number(n uint64) string {
	if n == Unlimited {
		return "unlimited"
	}
	if r == QuotaCPUs || r == QuotaGPUs {
		return strconv.FormatFloat(float64(n)/1000, 'f', -1, 64)
	}
	return strconv.FormatUint(n, 10)
}

// Amount formats an amount with its unit: "0.5 GPUs", "1 task".
func (r QuotaResource) Amount(n uint64) string {
	number := r.Number(n)
	text := number + [...]string{" CPU", " GPU", " task", " job"}[r]
	if number != "1" {
		text += "s"
	}
	return text
}

// Field returns the quota's field for the resource.
func (r QuotaResource) Field(q *volleyv1.Quota) **uint64 {
	return [...]**uint64{&q.CpuMilli, &q.GpuMilli, &q.Tasks, &q.Jobs}[r]
}

// QuotaBound is how one quota bounds one resource of a user, group or queue, or a limit that of a
// pool. The zero value is no bound.
type QuotaBound struct {
	Subject  Subject
	Resource QuotaResource
	// Used is more than Max after the quota was lowered. Need is what the job asks for at once: for
	// one task, or for all ranks of the fewest nodes that a multi-node job starts with. An exclusive task needs a
	// whole node.
	Used, Max, Need uint64
	// Quota has the bound: the subject's own, or the default; nil for a pool. It must not be written to.
	Quota *volleyv1.Quota
}

// NeverFits reports whether the job needs more than the whole quota.
func (b QuotaBound) NeverFits() bool { return b.Need > b.Max }

// Origin says whose quota it is, and who set it: "quota of group vision, set by ops on 3 December 2026".
func (b QuotaBound) Origin() string {
	if b.Subject.IsPool() {
		return "limit of " + b.Subject.String()
	}
	text := "quota of " + b.Subject.String()
	if b.Quota.GetSubject().GetName() == DefaultSubject {
		text = "default " + text
	}
	by, at := b.Quota.GetSetBy(), b.Quota.GetSetAt()
	if by != "" || at != 0 {
		text += ", set"
	}
	if by != "" {
		text += " by " + by
	}
	if at != 0 {
		text += " on " + time.UnixMilli(at).UTC().Format("2 January 2006")
	}
	return text
}

// RaiseCommand is the command with which an operator changes the bound.
func (b QuotaBound) RaiseCommand() string {
	if b.Subject.IsPool() {
		return fmt.Sprintf("volley pool set %s --%s N", b.Subject.Argument(), b.Resource)
	}
	return fmt.Sprintf("volley quota set %s --%s N", b.Subject.Argument(), b.Resource)
}

// Left is how much of the resource is not in use.
func (b QuotaBound) Left() uint64 { return b.Max - min(b.Used, b.Max) }
