// SPDX-License-Identifier: Apache-2.0

package receipts

import (
	"context"
	"fmt"
	"strings"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/idempotency"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

// Gate answers repeated calls from their receipts.
type Gate struct {
	Engine request.Engine
	// AddSecrets completes a stored response with what must not be in the journal.
	AddSecrets func(context.Context, proto.Message) error

	// underWay has a channel for each key whose handler runs. It is closed when that has returned.
	underWay sync.Map
}

// Unary is a grpc.UnaryServerInterceptor.
func (g *Gate) Unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	key := idempotency.KeyOf(ctx)
	if key == "" {
		return handler(ctx, req)
	}
	idempotency.ConfirmKeys(ctx)
	if !idempotency.Writes(info.FullMethod) {
		return handler(ctx, req)
	}
	response, err := newResponse(info.FullMethod)
	if err != nil {
		return nil, err
	}
	release, err := g.awaitEarlierTry(ctx, key)
	if err != nil {
		return nil, request.ToStatus(err)
	}
	defer release()
	// The engine takes this after the command of an earlier try, even of one whose handler has given up.
	var receipt *journalv1.Receipt
	if err := g.Engine.View(ctx, func(st *state.State) { receipt = st.Receipts().Get(key) }); err != nil {
		return nil, request.ToStatus(err)
	}
	if receipt != nil {
		if err := proto.Unmarshal(receipt.GetResponse(), response); err != nil {
			return nil, fmt.Errorf("read the receipt of %s: %w", info.FullMethod, err)
		}
		return response, g.AddSecrets(ctx, response)
	}
	ctx = engine.WithCallKey(ctx, key)
	if response.ProtoReflect().Descriptor().Fields().Len() == 0 {
		ctx = engine.WithResponse(ctx, response)
	}
	return handler(ctx, req)
}

// awaitEarlierTry blocks while a handler runs for the key. After a cut connection, one may still do so.
func (g *Gate) awaitEarlierTry(ctx context.Context, key string) (release func(), _ error) {
	done := make(chan struct{})
	for {
		earlier, isUnderWay := g.underWay.LoadOrStore(key, done)
		if !isUnderWay {
			return func() {
				g.underWay.Delete(key)
				close(done)
			}, nil
		}
		select {
		case <-earlier.(chan struct{}):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// newResponse returns an empty response of a method, which is given as "/volley.v1.JobService/RerunJob".
func newResponse(method string) (proto.Message, error) {
	name := protoreflect.FullName(strings.ReplaceAll(strings.TrimPrefix(method, "/"), "/", "."))
	found, _ := protoregistry.GlobalFiles.FindDescriptorByName(name) // nil is no method either
	descriptor, isMethod := found.(protoreflect.MethodDescriptor)
	if !isMethod {
		return nil, fmt.Errorf("there is no method %s", name)
	}
	responseType, err := protoregistry.GlobalTypes.FindMessageByName(descriptor.Output().FullName())
	if err != nil {
		return nil, fmt.Errorf("the response of %s: %w", name, err)
	}
	return responseType.New().Interface(), nil
}
