// SPDX-License-Identifier: Apache-2.0

package forward

import (
	"context"
	"errors"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/cluster/idempotency"
	"github.com/volley-batch/volley/internal/sys/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Config of a Forwarder. Self, Leader and Dial are required.
type Config struct {
	// Self is the id of this coordinator.
	Self string
	// Leader returns the current leader. It must not block.
	Leader func() Leader
	// Dial creates a connection to another coordinator without blocking. The
	// Forwarder closes it.
	Dial func(addr string) (*grpc.ClientConn, error)
	// Identity adds the caller's identity to the outgoing metadata, in a form
	// that the leader accepts from coordinators. May be nil.
	Identity func(incoming, outgoing context.Context) context.Context
	// Local are full method names that every coordinator serves itself.
	Local []string
	// Trouble returns what keeps this coordinator from leading, or nil. It is
	// added to the error that there is no leader. May be nil.
	Trouble func() error
	// Wait is how long a call waits for a leader. Default: 5 s, longer than an
	// election and short enough not to look like a hang.
	Wait time.Duration
}

// Forwarder sends calls to the leader.
type Forwarder struct {
	cfg   Config
	local map[string]bool
	pool  *connPool
}

// New returns a forwarder. The caller must close it.
func New(c Config) *Forwarder {
	if c.Wait == 0 {
		c.Wait = 5 * time.Second
	}
	f := &Forwarder{cfg: c, local: map[string]bool{}, pool: newConnPool(c)}
	for _, m := range c.Local {
		f.local[m] = true
	}
	return f
}

// Close aborts the calls in progress and closes the connections.
func (f *Forwarder) Close() { f.pool.close() }

// Conn returns the shared connection to another coordinator. The caller must
// not close it.
func (f *Forwarder) Conn(addr string) (*grpc.ClientConn, error) {
	f.pool.mu.Lock()
	defer f.pool.mu.Unlock()
	if f.pool.closed {
		return nil, errStopping
	}
	return f.pool.conn(addr)
}

// Metadata keys of calls between coordinators. A caller's keys with this prefix
// are never forwarded.
const (
	keyPrefix = "volley-"
	// forwardedByKey holds the id of the coordinator that forwarded the call.
	forwardedByKey = keyPrefix + "forwarded-by"
	// hereKey is set by Here.
	hereKey = keyPrefix + "here"
)

// Here marks an outgoing call to be served by whoever receives it.
func Here(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, hereKey, "1")
}

func hasKey(ctx context.Context, key string) bool {
	return len(metadata.ValueFromIncomingContext(ctx, key)) > 0
}

// IsHere reports whether an incoming call was marked with Here.
func IsHere(ctx context.Context) bool { return hasKey(ctx, hereKey) }

// endsLeadership are the methods that end the leadership of their server. They
// must not be cancelled when the leader changes.
var endsLeadership = map[string]bool{
	volleyv1.CoordinatorService_RemoveCoordinator_FullMethodName:  true,
	volleyv1.CoordinatorService_TransferLeadership_FullMethodName: true,
}

// attempt is the state of one call while it looks for the leader.
type attempt struct {
	f         *Forwarder
	forwarded bool
	deadline  time.Time
	tried     triedLeaders
}

func (f *Forwarder) newAttempt(ctx context.Context) *attempt {
	return &attempt{f: f, forwarded: hasKey(ctx, forwardedByKey), deadline: time.Now().Add(f.cfg.Wait)}
}

// findLeader blocks until a leader is known and returns a ready connection to
// it, or nil if this coordinator leads. The caller must release a non-nil
// result.
func (a *attempt) findLeader(ctx context.Context) (*remote, error) {
	for {
		l := a.f.cfg.Leader()
		switch {
		case l.Here:
			return nil, nil
		case a.forwarded && l.ID != a.f.cfg.Self && l.ID != "":
			// The coordinator that forwarded the call will soon learn of that leader.
			return nil, notLeader("this coordinator does not lead: "+l.ID+" does", l)
		case l.ID != "" && l.ID != a.f.cfg.Self && l.Addr != "":
			r, err := a.connect(ctx, l)
			if r != nil || err != nil {
				return r, err
			}
		}
		if time.Now().After(a.deadline) {
			return nil, a.tried.err(&a.f.cfg, l)
		}
		if err := sleepPollInterval(ctx); err != nil {
			return nil, err
		}
	}
}

// connect returns nil if the leader could not be reached in time.
func (a *attempt) connect(ctx context.Context, l Leader) (*remote, error) {
	r, err := a.f.pool.acquire(l)
	if err != nil {
		if errors.Is(err, errStopping) {
			return nil, err
		}
		a.tried.add(l, status.Convert(err).Message())
		return nil, nil
	}
	wait, cancel := context.WithDeadline(ctx, a.deadline)
	defer cancel()
	defer context.AfterFunc(r.ctx, cancel)()
	if awaitReady(wait, r.conn) {
		return r, nil
	}
	a.f.pool.release()
	if err := ctx.Err(); err != nil {
		return nil, status.FromContextError(err).Err()
	}
	a.tried.add(l, "no connection")
	return nil, nil
}

func sleepPollInterval(ctx context.Context) error {
	if clock.Sleep(ctx, pollInterval) != nil {
		return status.FromContextError(ctx.Err()).Err()
	}
	return nil
}

// mayRetry reports whether a failed call may be repeated.
func (a *attempt) mayRetry(ctx context.Context, r *remote, err error, repeatable bool) bool {
	if ctx.Err() != nil || time.Now().After(a.deadline) {
		return false
	}
	if d := Detail(err); d != nil && d.GetUntouched() {
		a.tried.add(r.Leader, status.Convert(err).Message())
		return true
	}
	lost := status.Code(err) == codes.Unavailable || r.ctx.Err() != nil
	if lost && repeatable {
		a.tried.add(r.Leader, "the connection was lost")
	}
	return lost && repeatable
}

// finalError returns the error of a call that is not retried.
func (a *attempt) finalError(ctx context.Context, r *remote, err error) error {
	if d := Detail(err); d != nil && d.GetUntouched() && ctx.Err() == nil {
		a.tried.add(r.Leader, status.Convert(err).Message())
		return a.tried.err(&a.f.cfg, r.Leader)
	}
	if err == nil || ctx.Err() != nil || r.ctx.Err() == nil || status.Code(err) != codes.Canceled {
		return err
	}
	return status.Errorf(codes.Unavailable, "the leader %s at %s lost the leadership; the outcome of the call is unknown", r.ID, r.Addr)
}

// outgoingContext returns the context for the call to the leader.
func (f *Forwarder) outgoingContext(ctx context.Context) context.Context {
	in, _ := metadata.FromIncomingContext(ctx)
	md := metadata.MD{}
	for k, v := range in {
		switch {
		case strings.HasPrefix(k, ":"), strings.HasPrefix(k, "grpc-"), strings.HasPrefix(k, keyPrefix):
		case k == "content-type", k == "user-agent", k == "te", k == "authorization":
		default:
			md[k] = v
		}
	}
	md.Set(forwardedByKey, f.cfg.Self)
	out := metadata.NewOutgoingContext(ctx, md)
	if f.cfg.Identity != nil {
		out = f.cfg.Identity(ctx, out)
	}
	return out
}

// isLocal reports whether this coordinator serves the call even if it does not
// lead.
func (f *Forwarder) isLocal(ctx context.Context, method string) bool {
	return f.local[method] || hasKey(ctx, hereKey)
}

// Unary returns the interceptor for unary calls.
func (f *Forwarder) Unary() grpc.UnaryServerInterceptor {
	return func(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
		m, known := methods.lookup(info.FullMethod)
		msg, isProto := req.(proto.Message)
		if f.isLocal(ctx, info.FullMethod) || !known || !isProto {
			return next(ctx, req)
		}
		a := f.newAttempt(ctx)
		for {
			r, err := a.findLeader(ctx)
			if err != nil {
				return nil, err
			}
			if r == nil {
				return next(ctx, req)
			}
			out, err := f.invoke(ctx, r, m, msg)
			f.pool.release()
			if err == nil {
				return out, nil
			}
			if !a.mayRetry(ctx, r, err, idempotency.Repeatable(info.FullMethod, msg)) {
				return nil, a.finalError(ctx, r, err)
			}
			if err := sleepPollInterval(ctx); err != nil {
				return nil, err
			}
		}
	}
}

func (f *Forwarder) invoke(ctx context.Context, r *remote, m method, req proto.Message) (proto.Message, error) {
	call, cancel := context.WithCancel(f.outgoingContext(ctx))
	defer cancel()
	if !endsLeadership[m.name] {
		defer context.AfterFunc(r.ctx, cancel)()
	}
	var header, trailer metadata.MD
	resp := m.out.New().Interface()
	err := r.conn.Invoke(call, m.name, req, resp, grpc.Header(&header), grpc.Trailer(&trailer))
	if err != nil {
		return nil, err
	}
	// Neither can fail before the response is sent.
	_ = grpc.SetHeader(ctx, withoutTransportKeys(header))
	_ = grpc.SetTrailer(ctx, withoutTransportKeys(trailer))
	return resp, nil
}

// withoutTransportKeys drops the metadata that the transport sets itself.
func withoutTransportKeys(md metadata.MD) metadata.MD {
	out := metadata.MD{}
	for k, v := range md {
		if k != "content-type" && !strings.HasPrefix(k, "grpc-") {
			out[k] = v
		}
	}
	return out
}

// Stream returns the interceptor for streams.
func (f *Forwarder) Stream() grpc.StreamServerInterceptor {
	return func(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
		ctx := ss.Context()
		m, known := methods.lookup(info.FullMethod)
		if f.isLocal(ctx, info.FullMethod) || !known {
			return next(srv, ss)
		}
		a := f.newAttempt(ctx)
		p := &pipe{f: f, m: m, in: ss, clientStreams: info.IsClientStream}
		for {
			r, err := a.findLeader(ctx)
			if err != nil {
				return err
			}
			if r == nil {
				if p.first != nil {
					ss = &replayStream{ServerStream: ss, first: p.first}
				}
				return next(srv, ss)
			}
			err = p.run(ctx, r, info)
			f.pool.release()
			// A client stream cannot be replayed, and responses cannot be taken back.
			if err == nil || p.responded || p.clientStreams || !a.mayRetry(ctx, r, err, idempotency.Repeatable(info.FullMethod, p.first)) {
				return a.finalError(ctx, r, err)
			}
			if err := sleepPollInterval(ctx); err != nil {
				return err
			}
		}
	}
}
