// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/journal"
	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// ErrFormat is wrapped by the refusal of a command that some coordinator could not read, because
// its program is older. It is a state.ErrConflict, too.
var ErrFormat = errors.New("not every coordinator reads it yet")

// mayWrite returns nil if every coordinator reads a format. The format of a journal only
// grows, so that stays true.
func mayWrite(j journal.Journal, format uint32) error {
	if format == state.BaseFormat {
		return nil
	}
	have := journalFormat(j)
	if have == 0 || format <= have { // 0: a journal that knows no formats
		return nil
	}
	var behind []string
	if r, ok := j.(interface{ Behind(format uint32) []string }); ok {
		behind = r.Behind(format)
	}
	return &formatError{format, have, behind}
}

// journalFormat is called several times for each submit, so it avoids Stats where it can.
func journalFormat(j journal.Journal) uint32 {
	if r, ok := j.(*journal.Raft); ok {
		return r.Format()
	}
	return j.Stats().Format
}

// dropNewerFields removes the fields that an older coordinator could not read, where the entry
// still works without them. So reports and ordinary jobs are accepted during an upgrade.
func dropNewerFields(j journal.Journal, e *journalv1.Entry) {
	dropFindingsIfUnreadable(j, e)
	if r := e.GetWorkerReport(); state.HasPreemptedAgo(r) && mayWrite(j, state.FormatInterruptionTimes) != nil {
		state.DropPreemptedAgo(r)
	}
	if r := e.GetWorkerReport(); state.HasRecords(r) && mayWrite(j, state.FormatRecords) != nil {
		state.DropRecords(r)
	}
	if r := e.GetWorkerReport(); state.HasHistories(r) && mayWrite(j, state.FormatHistories) != nil {
		state.DropHistories(r)
	}
	if state.HasReads(e.GetWorkerReport()) && mayWrite(j, state.FormatReads) != nil {
		state.DropReads(e.GetWorkerReport())
	}
	if state.HasBills(e.GetWorkerReport()) && mayWrite(j, state.FormatBills) != nil {
		state.DropBills(e.GetWorkerReport())
	}
	if state.HasStageTimes(e.GetWorkerReport()) && mayWrite(j, state.FormatStageTimes) != nil {
		state.DropStageTimes(e.GetWorkerReport())
	}
	if (e.GetWorkerDrain() != nil || e.GetWorkerAccounts() != nil) && mayWrite(j, state.FormatFaults) != nil {
		state.DropFaults(e)
	}
	if hasAttemptFields(e) && mayWrite(j, state.FormatAttempts) != nil {
		dropAttemptFields(e)
	}
	if tracksReads(specWithNamesOf(e)) && mayWrite(j, state.FormatReads) != nil {
		dropReadTracking(e)
	}
	if hasDayRules(specWithNamesOf(e)) && mayWrite(j, state.FormatDayRules) != nil {
		dropDayRules(e)
	}
	if u := e.GetLeaseUses(); len(u.GetCpuLoans()) > 0 && mayWrite(j, state.FormatWaits) != nil {
		u.CpuLoans = nil // waiting tasks keep their CPUs
	}
	for _, u := range e.GetLeaseUses().GetLeases() {
		u.AwaitsBudget = u.GetAwaitsBudget() && mayWrite(j, state.FormatBudgetWaits) == nil
	}
	if h := e.GetWorkerHello().GetHello(); state.HasCountedDevices(h) && mayWrite(j, state.FormatCountedDevices) != nil {
		h.Devices = nil // its capacity has their number
	}
	if h := e.GetWorkerHello(); len(h.GetForeignUses()) > 0 && mayWrite(j, state.FormatForeignUseInHello) != nil {
		h.ForeignUses = nil // the worker tells them again after the Welcome
	}
	if h := e.GetWorkerHello(); h.GetHello().GetLogin() != nil && mayWrite(j, state.FormatLogins) != nil {
		h.Hello.Login = nil // in place: its session knows the Hello by its address
	}
	if (e.GetLaunchRequest() != nil || e.GetLaunchChange() != nil) && mayWrite(j, state.FormatLaunchChoices) != nil {
		state.DropLaunchChoices(e)
	}
	if h := e.GetWorkerHello().GetHello(); h != nil && mayWrite(j, state.FormatCostDetails) != nil {
		h.OnDemandPricePerHour = nil
	}
	if l := e.GetLaunchRequest(); l.GetOffer().GetOnDemandPricePerHour() != 0 && mayWrite(j, state.FormatCostDetails) != nil {
		l.Offer = proto.CloneOf(l.Offer) // the scaler keeps its own
		l.Offer.OnDemandPricePerHour = 0
	}
	if l := e.GetWorkerLost(); l.GetSilentMs() != 0 && mayWrite(j, state.FormatInterruptionTimes) != nil {
		l.SilentMs = 0
	}
	if use := e.GetAccess().GetTokenUse(); use != nil && mayWrite(j, state.FormatLateRenewal) != nil {
		use.RenewableUntil = 0
	}
	if issue := e.GetAccess().GetIdentityIssue(); issue != nil && mayWrite(j, state.FormatLateRenewal) != nil {
		issue.RenewableUntil = 0
	}
	if p := e.GetPurge(); p != nil && mayWrite(j, state.FormatAgedJobs) != nil {
		p.Bound = journalv1.AgeingBound_AGEING_BOUND_UNSPECIFIED // nothing is remembered of the jobs
	}
	if c := e.GetCancel(); c.GetUser() != "" && mayWrite(j, state.FormatCancelledBy) != nil {
		c.User = ""
	}
	if c := e.GetCancel(); c.GetKeepReasons() && mayWrite(j, state.FormatKeptReasons) != nil {
		c.KeepReasons = false
	}
	if r := e.GetLimitReserve(); len(r.GetTallies()) > 0 && mayWrite(j, state.FormatLimitTally) != nil {
		r.Tallies = nil
	}
	for _, t := range e.GetLimitReserve().GetTallies() {
		if mayWrite(j, state.FormatLimitTotals) != nil {
			t.Totals = nil
		}
	}
	if s := e.GetSubmit(); s.GetOrigins() && mayWrite(j, state.FormatOrigins) != nil {
		s.Origins = false
	}
	if s := e.GetSubmit(); s.GetReusesDetails() && mayWrite(j, state.FormatReusedDetails) != nil {
		s.ReusesDetails = false
	}
	if s := e.GetSubmit(); s.GetShownReasons() && mayWrite(j, state.FormatShownReasons) != nil {
		s.ShownReasons = false
	}
	if s := e.GetSubmit(); slices.ContainsFunc(s.GetReuse(), isReread) && mayWrite(j, state.FormatReread) != nil {
		s.Reuse = slices.DeleteFunc(s.Reuse, isReread) // these tasks run again
	}
	if s := e.GetSubmit(); slices.ContainsFunc(s.GetReuse(), hasMetric) && mayWrite(j, state.FormatRerankedReuse) != nil {
		for _, r := range s.GetReuse() {
			r.Metric = nil // they keep the values of the earlier job's metric
		}
	}
	if s := e.GetSubmit(); s.GetSpec().GetProvenance() != nil && mayWrite(j, state.FormatProvenance) != nil {
		s.Spec = proto.CloneOf(s.GetSpec())
		s.Spec.Provenance = nil // later jobs judge it by the times of files, like one of an older client
	}
	if s := e.GetSubmit(); s.GetSpec().GetFreshAnswers() && mayWrite(j, state.FormatKeptAnswers) != nil {
		s.Spec = proto.CloneOf(s.GetSpec())
		s.Spec.FreshAnswers = false // no limit keeps any yet
	}
	if anySpecOf(e).GetWantsNewLook() && mayWrite(j, state.FormatNewLook) != nil {
		e.Op = proto.CloneOf(e).GetOp()
		anySpecOf(e).WantsNewLook = false // it gets kept pages like any other job
	}
	if s := e.GetSubmit(); len(s.GetSpec().GetContainer().GetShownPaths()) > 0 && mayWrite(j, state.FormatProvenance) != nil {
		s.Spec = proto.CloneOf(s.GetSpec())
		s.Spec.Container.ShownPaths = nil // tasks need mounts for them
	}
	if s := e.GetSubmit(); len(s.GetSpec().GetInputs()) > 0 && mayWrite(j, state.FormatProjects) != nil {
		s.Spec = proto.CloneOf(s.GetSpec())
		s.Spec.Inputs = slices.DeleteFunc(s.Spec.Inputs, sharding.IsEmptyDir) // tasks have to make these directories themselves
		for _, in := range s.GetSpec().GetInputs() {
			in.ModifiedMs = 0 // all copies get one time
		}
	}
	if spec, img := specAndImageOf(e); (img != nil || spec.GetAws().GetPlatform() != "") && mayWrite(j, state.FormatDockerSettings) != nil {
		dropDockerSettings(e)
	}
	if hasGPUHints(anySpecOf(e)) && mayWrite(j, state.FormatGPUHints) != nil {
		e.Op = proto.CloneOf(e).GetOp()
		for _, part := range state.SpecAndSteps(anySpecOf(e)) {
			part.GpuLibrary = ""
			part.DeclinesGpus = false
		}
	}
	if namesLogin(anySpecOf(e)) && mayWrite(j, state.FormatRenewedCredentials) != nil {
		e.Op = proto.CloneOf(e).GetOp()
		for _, part := range state.SpecAndSteps(anySpecOf(e)) {
			for _, v := range part.GetSecrets() {
				v.Login = "" // the job keeps the credentials of its submit
			}
		}
	}
	if declinesLoginEnv(anySpecOf(e)) && mayWrite(j, state.FormatLoginEnv) != nil {
		e.Op = proto.CloneOf(e).GetOp()
		for _, part := range state.SpecAndSteps(anySpecOf(e)) {
			part.DeclinesLoginEnv = false
		}
	}
	if hasWarnings(specWithNamesOf(e)) && mayWrite(j, state.FormatWarnings) != nil {
		e.Op = proto.CloneOf(e).GetOp()
		for _, part := range state.SpecAndSteps(specWithNamesOf(e)) {
			part.Warnings = nil
		}
	}
	if spec := specWithNamesOf(e); (spec.GetFlow() != nil || len(spec.GetNamedJobs()) > 0) && mayWrite(j, state.FormatNamedJobs) != nil {
		e.Op = proto.CloneOf(e).GetOp()
		for _, part := range state.SpecAndSteps(specWithNamesOf(e)) {
			part.NamedJobs = nil // a schedule gets them after the upgrade
		}
	}
}

// anySpecOf returns the spec of a job, a schedule or a definition.
func anySpecOf(e *journalv1.Entry) *volleyv1.JobSpec {
	return cmp.Or(specWithNamesOf(e), e.GetDefinitionRegister().GetSpec())
}

func hasGPUHints(spec *volleyv1.JobSpec) bool {
	return spec.GetGpuLibrary() != "" || spec.GetDeclinesGpus() ||
		slices.ContainsFunc(spec.GetFlow().GetSteps(), func(step *volleyv1.FlowStep) bool { return hasGPUHints(step.GetSpec()) })
}

func namesLogin(spec *volleyv1.JobSpec) bool {
	return slices.ContainsFunc(spec.GetSecrets(), func(v *volleyv1.Secret) bool { return v.GetLogin() != "" }) ||
		slices.ContainsFunc(spec.GetFlow().GetSteps(), func(step *volleyv1.FlowStep) bool { return namesLogin(step.GetSpec()) })
}

func declinesLoginEnv(spec *volleyv1.JobSpec) bool {
	return spec.GetDeclinesLoginEnv() ||
		slices.ContainsFunc(spec.GetFlow().GetSteps(), func(step *volleyv1.FlowStep) bool { return declinesLoginEnv(step.GetSpec()) })
}

func hasWarnings(spec *volleyv1.JobSpec) bool {
	return len(spec.GetWarnings()) > 0 ||
		slices.ContainsFunc(spec.GetFlow().GetSteps(), func(step *volleyv1.FlowStep) bool { return hasWarnings(step.GetSpec()) })
}

func tracksReads(spec *volleyv1.JobSpec) bool {
	return spec.GetProvenance().GetTracking() != nil || spec.GetProvenance().GetNodeCheck() != nil ||
		slices.ContainsFunc(spec.GetFlow().GetSteps(), func(step *volleyv1.FlowStep) bool { return tracksReads(step.GetSpec()) })
}

// dropReadTracking makes a job like that of an older client: it has no extra files, and all its inputs count.
func dropReadTracking(e *journalv1.Entry) {
	e.Op = proto.CloneOf(e).GetOp()
	for _, part := range state.SpecAndSteps(specWithNamesOf(e)) {
		if part.GetProvenance() != nil {
			part.Provenance.Tracking, part.Provenance.NodeCheck = nil, nil
		}
		part.Inputs = slices.DeleteFunc(part.Inputs, func(in *volleyv1.Input) bool { return in.GetRole() == volleyv1.InputRole_INPUT_ROLE_EXTRA })
		for _, in := range part.Inputs {
			in.Role = volleyv1.InputRole_INPUT_ROLE_UNSPECIFIED
		}
	}
}

func hasDayRules(spec *volleyv1.JobSpec) bool {
	m := spec.GetSpace().GetMap()
	return spec.GetProvenance().GetContinuesDay() || m != nil && (m.EachDay != nil || m.GetOverHasDay()) ||
		slices.ContainsFunc(spec.GetFlow().GetSteps(), func(step *volleyv1.FlowStep) bool { return hasDayRules(step.GetSpec()) })
}

// dropDayRules leaves a job to the rules for reuse that all jobs have. Provenance.day_counts stands in for Map.each_day.
func dropDayRules(e *journalv1.Entry) {
	e.Op = proto.CloneOf(e).GetOp()
	for _, part := range state.SpecAndSteps(specWithNamesOf(e)) {
		if p := part.GetProvenance(); p != nil {
			p.ContinuesDay = false
		}
		if m := part.GetSpace().GetMap(); m != nil {
			m.EachDay, m.OverHasDay = nil, false
		}
	}
}

func specWithNamesOf(e *journalv1.Entry) *volleyv1.JobSpec {
	return cmp.Or(e.GetSubmit().GetSpec(), e.GetSchedulePut().GetSchedule().GetSpec())
}

func specAndImageOf(e *journalv1.Entry) (*volleyv1.JobSpec, *volleyv1.Image) {
	spec := cmp.Or(e.GetSubmit().GetSpec(), e.GetDefinitionRegister().GetSpec())
	return spec, cmp.Or(e.GetImagePut(), spec.GetContainer().GetImage())
}

func dropDockerSettings(e *journalv1.Entry) {
	e.Op = proto.CloneOf(e).GetOp()
	spec, img := specAndImageOf(e)
	for _, v := range img.GetVariants() {
		v.StopSignal, v.Volumes = "", nil
	}
	if aws := spec.GetAws(); aws != nil {
		aws.Platform = ""
	}
}

func isReread(r *journalv1.Reuse) bool { return r.GetReread() != nil }

func hasMetric(r *journalv1.Reuse) bool { return len(r.GetMetric()) > 0 }

type formatError struct {
	need, have uint32
	behind     []string
}

func (e *formatError) Error() string {
	text := fmt.Sprintf("%v: it needs format %d of the journal, and the coordinators write %d", ErrFormat, e.need, e.have)
	if len(e.behind) == 0 {
		return text + "; that is about to change: try again"
	}
	return text + ": " + strings.Join(e.behind, ", ") + "; upgrade these coordinators, then try again"
}

// Is implements the interface of package errors.
func (e *formatError) Is(target error) bool {
	return target == ErrFormat || target == state.ErrConflict
}
