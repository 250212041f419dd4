// SPDX-License-Identifier: Apache-2.0

package forward

import (
	"context"
	"errors"
	"io"
	"strings"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

// method has the message types that are needed to forward calls of a method.
type method struct {
	name    string
	in, out protoreflect.MessageType
}

// registry caches the methods of the linked protobuf services by name.
type registry struct{ m sync.Map }

var methods registry

func (r *registry) lookup(full string) (method, bool) {
	if m, ok := r.m.Load(full); ok {
		m, ok := m.(method)
		return m, ok
	}
	service, name, _ := strings.Cut(strings.TrimPrefix(full, "/"), "/")
	d, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(service))
	if err != nil {
		return method{}, false
	}
	sd, ok := d.(protoreflect.ServiceDescriptor)
	if !ok {
		return method{}, false
	}
	md := sd.Methods().ByName(protoreflect.Name(name))
	if md == nil {
		return method{}, false
	}
	in, err := protoregistry.GlobalTypes.FindMessageByName(md.Input().FullName())
	if err != nil {
		return method{}, false
	}
	out, err := protoregistry.GlobalTypes.FindMessageByName(md.Output().FullName())
	if err != nil {
		return method{}, false
	}
	m := method{full, in, out}
	r.m.Store(full, m)
	return m, true
}

// pipe carries one stream to the leader and back.
type pipe struct {
	f  *Forwarder
	m  method
	in grpc.ServerStream
	// clientStreams is set if the caller sends a stream of messages.
	clientStreams bool
	// first is the caller's only message otherwise.
	first proto.Message
	// responded is set once a response was passed back.
	responded bool
}

func (p *pipe) run(ctx context.Context, r *remote, info *grpc.StreamServerInfo) error {
	if !p.clientStreams && p.first == nil {
		m := p.m.in.New().Interface()
		if err := p.in.RecvMsg(m); err != nil {
			return err
		}
		p.first = m
	}
	call, cancel := context.WithCancel(p.f.outgoingContext(ctx))
	defer cancel()
	defer context.AfterFunc(r.ctx, cancel)()
	desc := &grpc.StreamDesc{ServerStreams: info.IsServerStream, ClientStreams: info.IsClientStream}
	out, err := r.conn.NewStream(call, desc, p.m.name)
	if err != nil {
		return err
	}
	if p.clientStreams {
		// The goroutine ends with the call: RecvMsg fails once this handler has
		// returned.
		go p.send(out, cancel)
	} else if err := out.SendMsg(p.first); err == nil {
		_ = out.CloseSend() // RecvMsg reports the error
	}
	for {
		m := p.m.out.New().Interface()
		err := out.RecvMsg(m)
		if errors.Is(err, io.EOF) {
			p.in.SetTrailer(withoutTransportKeys(out.Trailer()))
			return nil
		}
		if err != nil {
			p.in.SetTrailer(withoutTransportKeys(out.Trailer()))
			return err
		}
		if !p.responded {
			p.responded = true
			if h, err := out.Header(); err == nil {
				if err := p.in.SetHeader(withoutTransportKeys(h)); err != nil {
					return err
				}
			}
		}
		if err := p.in.SendMsg(m); err != nil {
			return err
		}
		if !info.IsServerStream {
			p.in.SetTrailer(withoutTransportKeys(out.Trailer()))
			return nil
		}
	}
}

// send forwards the caller's messages.
func (p *pipe) send(out grpc.ClientStream, cancel context.CancelFunc) {
	for {
		m := p.m.in.New().Interface()
		err := p.in.RecvMsg(m)
		if errors.Is(err, io.EOF) {
			_ = out.CloseSend() // RecvMsg reports the error
			return
		}
		if err != nil {
			cancel() // the caller has gone
			return
		}
		if out.SendMsg(m) != nil {
			return // RecvMsg reports the error
		}
	}
}

// replayStream redelivers a message that was received before this coordinator
// turned out to be the leader.
type replayStream struct {
	grpc.ServerStream
	first proto.Message
}

func (r *replayStream) RecvMsg(m any) error {
	to, ok := m.(proto.Message)
	if r.first == nil || !ok {
		return r.ServerStream.RecvMsg(m)
	}
	proto.Merge(to, r.first)
	r.first = nil
	return nil
}
