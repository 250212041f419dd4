// SPDX-License-Identifier: Apache-2.0

package notify

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
	"uuid"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/internal/jobspec"
	"github.com/volley-batch/volley/coordinator/internal/notify/channel"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/internal/job/notifykind"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	"github.com/volley-batch/volley/internal/text/render"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	maxReceiverBytes = 64 << 10
	// maxAsks bounds JobSpec.notify.
	maxAsks = 16
)

var consoleURLPattern = lazyregexp.New(`^https?://[\w.:\[\]-]{1,260}/?$`)

// Service implements NotifyService. Package auth has checked the roles that its calls need.
type Service struct {
	volleyv1.UnimplementedNotifyServiceServer
	*Notifier
}

// PutReceiver implements NotifyService.
func (s Service) PutReceiver(ctx context.Context, req *volleyv1.PutReceiverRequest) (*volleyv1.PutReceiverResponse, error) {
	r, err := checkedReceiver(request.RightsOf(ctx), req.GetReceiver())
	if err != nil {
		return nil, err
	}
	out, command := &volleyv1.PutReceiverResponse{}, outboxCommand(r.GetName(), &journalv1.OutboxChange{Change: &journalv1.OutboxChange_Put{Put: r}})
	command.Views.Before = func(st *state.State) error {
		out.Replaced = st.Outboxes().Get(r.GetName()) != nil
		return nil
	}
	if err := s.cfg.Engine.DoAll(engine.WithResponse(ctx, out), []engine.Command{command})[0].Err; err != nil {
		return nil, request.ToStatus(err)
	}
	return out, nil
}

// CheckReceiver returns what PutReceiver would refuse an operator's receiver with.
func CheckReceiver(r *volleyv1.Receiver) error {
	_, err := checkedReceiver(request.Caller{}, r)
	return err
}

func checkedReceiver(who request.Caller, r *volleyv1.Receiver) (*volleyv1.Receiver, error) {
	kinds, err := notifykind.Parse(r.GetOn(), notifykind.OfReceivers())
	switch c := r.GetChannel(); {
	case !jobspec.NameRE.MatchString(r.GetName()):
		return nil, request.Invalid("name %q: 1 to 128 letters, digits, '-', '_' and '.', beginning with a letter or digit", request.Clip(r.GetName()))
	case err != nil:
		return nil, request.Invalid("on: %v", err)
	case proto.Size(r) > maxReceiverBytes:
		return nil, request.Invalid("receiver has %d bytes, at most %d are allowed", proto.Size(r), maxReceiverBytes)
	case who.Role != pki.Admin && (c.GetCommand() != nil || c.GetMail().GetPasswordFile() != "" || c.GetMail().GetOauthFile() != ""):
		return nil, status.Error(codes.PermissionDenied, "a receiver with a command or a password file needs the role admin: it can read the coordinator's files")
	}
	if r.GetConsoleUrl() != "" && !consoleURLPattern.MatchString(r.GetConsoleUrl()) { // not quoted: a path is a secret of the console
		return nil, request.Invalid("console_url: want http://HOST:PORT, without a path")
	}
	if err := channel.Check(r.GetChannel()); err != nil {
		return nil, request.Invalid("%v", err)
	}
	return &volleyv1.Receiver{Name: r.GetName(), Channel: r.GetChannel(), On: kinds, Aws: r.GetAws(), ConsoleUrl: strings.TrimSuffix(r.GetConsoleUrl(), "/")}, nil
}

// DeleteReceiver implements NotifyService.
func (s Service) DeleteReceiver(ctx context.Context, req *volleyv1.DeleteReceiverRequest) (*volleyv1.DeleteReceiverResponse, error) {
	if _, err := s.findReceiver(ctx, req.GetName()); err != nil {
		return nil, err
	}
	var schedules []string
	if err := s.cfg.Engine.View(ctx, func(st *state.State) { schedules = listSchedulesNaming(st, req.GetName()) }); err != nil {
		return nil, request.ToStatus(err)
	}
	if len(schedules) > 0 {
		return nil, status.Errorf(codes.FailedPrecondition, "receiver %s gets the messages of %s (%s): take it out of their `notify`, or remove them first",
			req.GetName(), render.Plural(len(schedules), "schedule"), render.FirstNames(schedules))
	}
	_, err := s.cfg.Engine.Do(ctx, outboxCommand(req.GetName(), &journalv1.OutboxChange{Change: &journalv1.OutboxChange_Delete{Delete: true}}).Entry)
	return &volleyv1.DeleteReceiverResponse{}, request.ToStatus(err)
}

// listSchedulesNaming returns the sorted names of the schedules whose job or steps send messages to a receiver.
func listSchedulesNaming(st *state.State, receiver string) (names []string) {
	for _, s := range st.Schedules().All() {
		for _, part := range state.SpecAndSteps(s.GetSchedule().GetSpec()) {
			for _, ask := range part.GetNotify() {
				if ask.GetTo() == receiver {
					names = append(names, render.FullScheduleName(s))
				}
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// ListReceivers implements NotifyService.
func (s Service) ListReceivers(ctx context.Context, _ *volleyv1.ListReceiversRequest) (*volleyv1.ListReceiversResponse, error) {
	out := &volleyv1.ListReceiversResponse{}
	err := s.cfg.Engine.View(ctx, func(st *state.State) {
		for _, b := range st.Outboxes().All() {
			r := s.statusOf(b)
			if !request.RightsOf(ctx).IsOperator() {
				r.Receiver, r.LastError = &volleyv1.Receiver{Name: b.Name(), On: b.Receiver.GetOn()}, ""
			}
			out.Receivers = append(out.Receivers, r)
		}
	})
	return out, request.ToStatus(err)
}

// TestReceiver implements NotifyService.
func (s Service) TestReceiver(ctx context.Context, req *volleyv1.TestReceiverRequest) (*volleyv1.TestReceiverResponse, error) {
	r, err := s.findReceiver(ctx, req.GetName())
	if err != nil {
		return nil, err
	}
	m := &volleyv1.Notification{
		Id: uuid.NewV4().String(), Time: time.Now().UnixMilli(), Type: "test", Data: `{"type":"test"}`,
		Subject: "Test of the receiver " + r.GetName(), Text: "Messages from Volley arrive here.",
	}
	if err := s.cfg.Send(ctx, r.GetChannel(), m); err != nil {
		return nil, status.Errorf(codes.FailedPrecondition, "the message to %s was not delivered: %s", r.GetName(), cleanLine(err.Error()))
	}
	return &volleyv1.TestReceiverResponse{NotificationId: m.GetId()}, nil
}

func (s Service) findReceiver(ctx context.Context, name string) (r *volleyv1.Receiver, err error) {
	var unknown error
	err = s.cfg.Engine.View(ctx, func(st *state.State) {
		if b := st.Outboxes().Get(name); b != nil {
			r = b.Receiver
		} else {
			unknown = status.Error(codes.NotFound, describeUnknown(st, name))
		}
	})
	return r, cmp.Or(request.ToStatus(err), unknown)
}

func describeUnknown(st *state.State, name string) string {
	var names []string
	for _, b := range st.Outboxes().All() {
		names = append(names, b.Name())
	}
	if len(names) == 0 {
		return fmt.Sprintf("there is no receiver %q; `volley notify create` makes one", request.Clip(name))
	}
	return fmt.Sprintf("there is no receiver %q, only %s", request.Clip(name), request.Clip(strings.Join(names, ", ")))
}

// CheckAsks validates the `notify` of a job and its steps. It is not for the runs of a job that was stored: the removal
// of a receiver must not stop them.
func CheckAsks(ctx context.Context, eng request.Engine, spec *volleyv1.JobSpec) error {
	for _, step := range spec.GetFlow().GetSteps() {
		if err := CheckAsks(ctx, eng, step.GetSpec()); err != nil {
			return status.Errorf(status.Code(err), "steps.%s.%s", request.Clip(step.GetName()), status.Convert(err).Message())
		}
	}
	asks := spec.GetNotify()
	if len(asks) == 0 {
		return nil
	}
	if len(asks) > maxAsks {
		return request.Invalid("notify has %d entries, at most %d are allowed", len(asks), maxAsks)
	}
	for _, ask := range asks {
		kinds, err := notifykind.Parse(ask.GetOn(), notifykind.OfJobs())
		if err != nil {
			return request.Invalid("notify.on: %v", err)
		}
		if ask.GetStuckAfterMs() < 0 {
			return request.Invalid("notify.stuck_after_ms is negative")
		}
		ask.On = kinds
	}
	var refusal error
	err := eng.View(ctx, func(st *state.State) {
		for _, ask := range asks {
			if st.Outboxes().Get(ask.GetTo()) == nil {
				refusal = request.Invalid("notify: %s", describeUnknown(st, ask.GetTo()))
			}
		}
	})
	return cmp.Or(request.ToStatus(err), refusal)
}
