// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"syscall"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/audit"
	"github.com/volley-batch/volley/internal/cluster/pki"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Auditor writes calls to the audit log, and refuses changes while it cannot.
type Auditor struct {
	audit *audit.Log // nil if there is none
	log   *slog.Logger
	now   func() time.Time
	// engine is nil if there is no journal to probe.
	engine Engine
}

func newAuditor(c Config) *Auditor {
	return &Auditor{audit: c.Audit, log: c.Logger, now: c.Now, engine: c.Engine}
}

// GuardUnary refuses a change that could not be audited. It goes after the forwarding
// interceptors, because the coordinator that executes a call audits it.
func (a *Auditor) GuardUnary(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	if err := a.checkAuditable(ctx, info.FullMethod); err != nil {
		return nil, err
	}
	return next(ctx, req)
}

// GuardStream is GuardUnary for streams.
func (a *Auditor) GuardStream(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	if err := a.checkAuditable(ss.Context(), info.FullMethod); err != nil {
		return err
	}
	return next(srv, ss)
}

// checkAuditable refuses changes by people, and all changes of access, while the audit log
// cannot be written. Other calls of workers and coordinators pass, so that a full disk does
// not stop running work; their entries wait in memory.
func (a *Auditor) checkAuditable(ctx context.Context, method string) error {
	r := accessRules[method]
	c, _ := FromContext(ctx)
	machine := c.Role == pki.Worker || c.Role == pki.Coordinator || c.Local && r.local
	if a.audit == nil || !r.writes || machine && !r.sync {
		return nil
	}
	if err := a.audit.Ready(); err != nil {
		if errors.Is(err, syscall.EIO) && a.engine != nil {
			// An idle leader writes nothing else. If its disk has failed, this empty entry ends it, and another one leads.
			_, _ = a.engine.Do(ctx, &journalv1.Entry{Op: &journalv1.Entry_Purge{Purge: &journalv1.Purge{}}})
		}
		return status.Errorf(codes.Unavailable, "the change is refused because it could not be recorded in the audit log: %v; check the disk of this coordinator's data directory", err)
	}
	return nil
}

// recordUnary records a call that was served. Jobs that were submitted together get the lines that
// they would have got one by one.
func (a *Auditor) recordUnary(method string, c Caller, req, resp any, err error) {
	if together, ok := req.(*volleyv1.SubmitJobsRequest); ok && err == nil {
		response, _ := resp.(*volleyv1.SubmitJobsResponse)
		for i, o := range response.GetOutcomes() {
			a.recordUnary(volleyv1.JobService_SubmitJob_FullMethodName, c, together.GetJobs()[i], o.GetSubmitted(),
				status.Error(codes.Code(o.GetErrorCode()), o.GetErrorMessage()))
		}
		return
	}
	object := auditObject(req)
	if made := auditObject(resp); err == nil && made != "" && made != object {
		object += " = " + made
	}
	a.record(method, c, object, err)
}

// record appends a call to the audit log, and logs an error if that fails.
func (a *Auditor) record(method string, c Caller, object string, err error) {
	// A call rejected for lack of disk space changed nothing and is no access
	// event. A line for each retry would use up the space reserved for running
	// work.
	if a.audit == nil || status.Code(err) == codes.ResourceExhausted {
		return
	}
	e := audit.Entry{
		Time: a.now(), Who: c.Identity.String(), Serial: c.Serial, From: c.From, Via: c.Via,
		Method: method, Object: object, Code: status.Code(err).String(), Sync: accessRules[method].sync && !isAuthError(err),
	}
	if err != nil {
		e.Detail = status.Convert(err).Message()
	}
	if werr := a.audit.Append(e); werr != nil {
		a.log.Error("a call is not in the audit log yet", "who", e.Who, "method", method, "object", object, "code", e.Code, "error", werr)
	}
}

func isAuthError(err error) bool {
	code := status.Code(err)
	return code == codes.Unauthenticated || code == codes.PermissionDenied
}

// auditObject names the subject of a request or response for the audit log.
func auditObject(m any) string {
	switch m := m.(type) {
	case *volleyv1.SubmitJobRequest:
		return "job " + m.GetSpec().GetName()
	case *volleyv1.SubmitJobsRequest:
		return fmt.Sprintf("%d jobs", len(m.GetJobs()))
	case *volleyv1.DeleteJobsRequest:
		return "jobs " + truncate(strings.Join(m.GetJobIds(), " "))
	case *volleyv1.ForgetAnswersRequest:
		return fmt.Sprintf("limit %s, all users: %t", truncate(m.GetLimit()), m.GetAllUsers())
	case *volleyv1.ForgetAnswerRequest:
		return fmt.Sprintf("limit %s, answer %s, all users: %t", truncate(m.GetLimit()), truncate(m.GetAnswer()), m.GetAllUsers())
	case *volleyv1.UpdateJobRequest:
		return describeUpdate(m)
	case *volleyv1.PinJobRequest:
		return fmt.Sprintf("job %s, pinned: %t", truncate(m.GetJobId()), !m.GetUnpin())
	case *volleyv1.CreateTokenRequest:
		return describeToken(m.GetRole(), m.GetName(), m.GetPool()) + describeGroups(m.GetGroups(), m.GetLeads())
	case *volleyv1.CreateTokenResponse:
		return "token " + m.GetToken().GetId()
	case *volleyv1.RevokeTokenRequest:
		return "token " + m.GetId()
	case *volleyv1.JoinRequest:
		if m.GetLaunchId() != "" {
			return "launch " + truncate(m.GetLaunchId())
		}
		return "token " + m.GetTokenId()
	case *volleyv1.JoinResponse:
		return m.GetIdentity().GetRole() + "/" + m.GetIdentity().GetName() + " " + m.GetIdentity().GetSerial() +
			describeGroups(m.GetIdentity().GetGroups(), m.GetIdentity().GetLeads())
	case *volleyv1.RenewResponse:
		return "serial " + m.GetIdentity().GetSerial()
	case *volleyv1.RenewExpiredRequest:
		return "expired certificate"
	case *volleyv1.RenewExpiredResponse:
		id := m.GetRenewed().GetIdentity()
		return id.GetRole() + "/" + id.GetName() + " " + id.GetSerial()
	case *volleyv1.BindAccountRequest:
		return "user " + truncate(m.GetUser()) + " account=" + truncate(m.GetUnixAccount())
	case *volleyv1.RevokeRequest:
		if m.GetSerial() != "" {
			return "serial " + m.GetSerial()
		}
		return m.GetRole() + "/" + m.GetName()
	case *volleyv1.PutShareRequest:
		return fmt.Sprintf("%s weight_micro=%d", describeSubject(m.GetShare().GetSubject()), m.GetShare().GetWeightMicro())
	case *volleyv1.PutQuotaRequest:
		return describeQuota(m.GetQuota())
	case interface{ GetSubject() *volleyv1.Subject }:
		return describeSubject(m.GetSubject())
	case *volleyv1.PutSharePolicyRequest:
		p := m.GetPolicy()
		return fmt.Sprintf("policy open=%t half_life_ms=%d reclaim_pools=%s", p.GetOpen(), p.GetHalfLifeMs(), strings.Join(p.GetReclaimPools(), ","))
	case *volleyv1.PutQueueRequest:
		return describeQueue(m.GetQueue())
	case *volleyv1.PutReceiverRequest:
		return "receiver " + truncate(m.GetReceiver().GetName())
	case *volleyv1.DeleteReceiverRequest:
		return "receiver " + truncate(m.GetName())
	case *volleyv1.TestReceiverRequest:
		return "receiver " + truncate(m.GetName())
	case *volleyv1.PutPoolRequest:
		return describePool(m.GetPool())
	case *volleyv1.TryPoolRequest:
		return describePool(m.GetPool())
	case *volleyv1.AddJobHostsRequest:
		return "job " + truncate(m.GetJobId()) + ", pool " + truncate(m.GetPool())
	case *volleyv1.ResumePoolRequest:
		return "pool " + m.GetName()
	case *volleyv1.DeletePoolRequest:
		return "pool " + m.GetName()
	case *volleyv1.DeleteQueueRequest:
		return "queue " + m.GetName()
	case *volleyv1.PutAwsSettingsRequest:
		return strings.TrimSpace("AWS settings " + truncate(strings.Join(m.GetUpdateFields(), ",")))
	case *volleyv1.PutAwsRecordRequest:
		return state.AwsRecordName(m.GetRecord().GetKind(), truncate(m.GetRecord().GetName()))
	case *volleyv1.DeleteAwsRecordRequest:
		return state.AwsRecordName(m.GetKind(), truncate(m.GetName()))
	case interface{ GetKey() *volleyv1.AwsKey }:
		k := m.GetKey()
		return truncate(cmp.Or(k.GetId(), "key") + " for " + k.GetRole() + "/" + k.GetUser() + describeGroups(k.GetGroups(), k.GetLeads()))
	case *volleyv1.RegisterDefinitionRequest:
		return "definition " + m.GetDefinition().GetName()
	case *volleyv1.RegisterDefinitionResponse:
		return fmt.Sprintf("revision %d", m.GetDefinition().GetRevision())
	case *volleyv1.SendFlowEventRequest:
		return "job " + truncate(m.GetJobId()) + " event=" + truncate(m.GetEvent())
	case *volleyv1.MarkStepRequest:
		return "job " + truncate(m.GetJobId()) + " step=" + truncate(m.GetStep()) + " reason=" + truncate(m.GetReason())
	case *volleyv1.PutScheduleRequest:
		return "schedule " + truncate(m.GetSchedule().GetName())
	case *volleyv1.PauseScheduleRequest:
		return fmt.Sprintf("schedule %s paused=%t", truncate(m.GetName()), m.GetPaused())
	case *volleyv1.RunScheduleRequest:
		return truncate(fmt.Sprintf("schedule %s day=%s from=%s until=%s stop=%t dry_run=%t", m.GetName(), m.GetDay(), m.GetFrom(), m.GetUntil(), m.GetStop(), m.GetDryRun())) +
			fmt.Sprintf(" failed=%t ignore_past=%t", m.GetFailed(), m.GetIgnorePast())
	case *volleyv1.DeleteScheduleRequest:
		return "schedule " + truncate(m.GetName())
	case *volleyv1.DeregisterDefinitionRequest:
		return "definition " + m.GetDefinition()
	case *volleyv1.ChangeTagsRequest:
		return "tags of " + strings.ToLower(strings.TrimPrefix(m.GetKind().String(), "RESOURCE_KIND_")) + " " + m.GetName()
	case *volleyv1.RemoveImageRequest:
		return "image " + m.GetImage()
	case interface{ GetImage() *volleyv1.Image }:
		return "image " + m.GetImage().GetName() + " " + m.GetImage().GetDigest()
	case interface{ GetJobId() string }:
		return "job " + m.GetJobId()
	case interface{ GetNode() string }:
		return "node " + m.GetNode()
	case interface {
		GetId() string
		GetAddr() string
	}:
		return "coordinator " + m.GetId() + " " + m.GetAddr()
	case interface{ GetId() string }:
		return m.GetId()
	}
	return ""
}

func describeGroups(groups, leads []string) (text string) {
	if len(groups) > 0 {
		text = " in " + strings.Join(groups, ",")
	}
	if len(leads) > 0 {
		text += " leading " + strings.Join(leads, ",")
	}
	return text
}

func describeToken(role, name, pool string) string {
	text := "token for " + role
	if name != "" {
		text += "/" + name
	}
	if pool != "" {
		text += " of pool " + pool
	}
	return text
}

func describeQueue(q *volleyv1.Queue) string {
	text := fmt.Sprintf("queue %s tier=%d users=%s", q.GetName(), q.GetTier(), strings.Join(q.GetUsers(), ","))
	if len(q.GetPools()) > 0 {
		text += " pools=" + strings.Join(q.GetPools(), ",")
	}
	if q.GetDisabled() {
		text += " disabled"
	}
	return text
}

func describePool(p *volleyv1.Pool) string {
	text := "pool " + p.GetName()
	if m := p.GetProvider().ProtoReflect(); p.GetProvider().GetKind() != nil {
		text += " provider=" + string(m.WhichOneof(m.Descriptor().Oneofs().ByName("kind")).Name())
	}
	if p != nil && p.MaxCpuMilli != nil {
		text += " cpus=" + state.QuotaCPUs.Number(p.GetMaxCpuMilli())
	}
	if p != nil && p.MaxGpuMilli != nil {
		text += " gpus=" + state.QuotaGPUs.Number(p.GetMaxGpuMilli())
	}
	if p.GetDisabled() {
		text += " disabled"
	}
	if len(p.GetNodes()) > 0 {
		text += " nodes=" + strings.Join(p.GetNodes(), ",")
	}
	return text
}

func describeSubject(m *volleyv1.Subject) string {
	return state.Subject{Kind: m.GetKind(), Name: m.GetName()}.String()
}

// describeQuota returns the subject and the bounds: "user ann cpus=200 jobs=50".
func describeQuota(q *volleyv1.Quota) string {
	var b strings.Builder
	b.WriteString(describeSubject(q.GetSubject()))
	for r := state.QuotaCPUs; q != nil && r <= state.QuotaJobs; r++ {
		if most := *r.Field(q); most != nil {
			fmt.Fprintf(&b, " %s=%s", r, r.Number(*most))
		}
	}
	return b.String()
}

// describeUpdate names the job and the fields that are set.
func describeUpdate(m *volleyv1.UpdateJobRequest) string {
	text := "job " + truncate(m.GetJobId())
	if m.Held != nil {
		text += fmt.Sprintf(" held=%t", m.GetHeld())
	}
	if m.TimeoutMs != nil {
		text += fmt.Sprintf(" timeout_ms=%d", m.GetTimeoutMs())
	}
	if m.Priority != nil {
		text += fmt.Sprintf(" priority=%d", m.GetPriority())
	}
	if m.Concurrency != nil {
		text += fmt.Sprintf(" concurrency=%d", m.GetConcurrency())
	}
	if m.GetS3Credentials() != nil {
		text += " s3_credentials"
	}
	return text
}
