// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"context"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/cluster/pki"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Caller identifies the caller of an RPC. The zero value is anonymous.
type Caller struct {
	pki.Identity
	// Local is set if the caller has this coordinator's local credential.
	Local bool
	// From is the caller's address.
	From string
	// Via names the coordinator that forwarded the call, if any.
	Via string
	// AwsKey has signed the request to the AWS Batch endpoint that the call serves. Its id is the Serial. Nil: none.
	AwsKey *volleyv1.AwsKey
	// via is the identity of that coordinator.
	via pki.Identity
}

type contextKey struct{}

// callState is what the interceptor and the handler of one call share.
type callState struct {
	caller Caller
	// forwarded is set by Vouch: another coordinator executes the call and audits it.
	forwarded atomic.Bool
	// recordStart writes the entry of RecordStart; nil: the call is no stream.
	recordStart func(object string) error
	// object is what RecordStart was given.
	object atomic.Pointer[string]
}

// RecordStart puts the start of a long stream into the audit log. The entry at its end then names the same object. After an
// error the call must do nothing.
func RecordStart(ctx context.Context, object string) error {
	c, ok := ctx.Value(contextKey{}).(*callState)
	if !ok || c.recordStart == nil {
		return nil // a coordinator on its own has no audit log
	}
	c.object.Store(&object)
	return c.recordStart("start of " + object)
}

// FromContext returns the caller of the call that ctx belongs to. It returns false if no
// interceptor of this package has run; such a call must be refused.
func FromContext(ctx context.Context) (Caller, bool) {
	c, ok := ctx.Value(contextKey{}).(*callState)
	if !ok {
		return Caller{}, false
	}
	return c.caller, true
}

// WithIdentity returns a context for what the coordinator does by itself in somebody's name.
func WithIdentity(ctx context.Context, id pki.Identity) context.Context {
	return context.WithValue(ctx, contextKey{}, &callState{caller: Caller{Identity: id, Local: id.Role == ""}})
}

const (
	authorization   = "authorization"
	bearer          = "Bearer "
	forwardedHeader = "volley-forwarded-bin"
	// maxForwarded bounds the header of a forwarded call, in bytes.
	maxForwarded = 4096
)

// Vouch adds the caller of ctx to the outgoing context of a forwarded call. An unknown
// caller is forwarded as anonymous: without the header the call would have this
// coordinator's own rights.
func Vouch(ctx, outgoing context.Context) context.Context {
	f := &volleyv1.Forwarded{}
	if c, ok := ctx.Value(contextKey{}).(*callState); ok {
		id := c.caller.Identity
		f = &volleyv1.Forwarded{Role: string(id.Role), Name: id.Name, Pool: id.Pool, Serial: id.Serial, Local: c.caller.Local, From: c.caller.From}
		f.Groups, f.Leads = id.Groups, id.Leads
		if !id.Issued.IsZero() {
			f.IssuedAt, f.ExpiresAt = id.Issued.UnixMilli(), id.NotAfter.UnixMilli()
		}
		c.forwarded.Store(true)
	}
	data, err := proto.Marshal(f)
	if err != nil {
		data = nil // anonymous
	}
	md, _ := metadata.FromOutgoingContext(outgoing)
	md = md.Copy()
	if md == nil {
		md = metadata.MD{}
	}
	md.Set(forwardedHeader, string(data))
	return metadata.NewOutgoingContext(outgoing, md)
}

func unauthenticated(format string, args ...any) error {
	return status.Errorf(codes.Unauthenticated, format, args...)
}

func permissionDenied(format string, args ...any) error {
	return status.Errorf(codes.PermissionDenied, format, args...)
}

// forwardedCaller returns the original caller of a call that coordinator c has forwarded.
func forwardedCaller(c Caller, values []string) (Caller, error) {
	if c.Role != pki.Coordinator {
		return c, permissionDenied("%s may not call on behalf of others", c.Identity)
	}
	var f volleyv1.Forwarded
	if len(values) != 1 || len(values[0]) > maxForwarded || proto.Unmarshal([]byte(values[0]), &f) != nil {
		return c, status.Errorf(codes.InvalidArgument, "the caller forwarded by %s cannot be decoded", c.Identity)
	}
	on := Caller{Local: f.GetLocal(), From: f.GetFrom(), Via: c.Name, via: c.Identity}
	if f.GetRole() == "" {
		return on, nil
	}
	on.Identity = pki.Identity{
		Cluster: c.Cluster, Role: pki.Role(f.GetRole()), Name: f.GetName(), Pool: f.GetPool(), Serial: f.GetSerial(),
		Groups: f.GetGroups(), Leads: f.GetLeads(),
	}
	if f.GetIssuedAt() != 0 {
		on.Issued, on.NotAfter = time.UnixMilli(f.GetIssuedAt()), time.UnixMilli(f.GetExpiresAt())
	}
	if err := on.Check(); err != nil {
		return c, status.Errorf(codes.InvalidArgument, "the caller forwarded by %s: %v", c.Identity, err)
	}
	return on, nil
}
