// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/idempotency"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

// A Responder returns the response of a call whose command has just been applied. It runs in the engine's goroutine,
// after Views.After. Its result is journaled, so it must hold no secret.
type Responder func(*state.State, state.Result) proto.Message

// receiptOrder asks for a receipt beside a command. It is complete when it has both fields.
type receiptOrder struct {
	key     string
	respond Responder
}

type receiptOrderKey struct{}

func receiptOrderOf(ctx context.Context) receiptOrder {
	order, _ := ctx.Value(receiptOrderKey{}).(receiptOrder)
	return order
}

// WithCallKey marks the context of a call that its client may repeat under a key.
func WithCallKey(ctx context.Context, key string) context.Context {
	return context.WithValue(ctx, receiptOrderKey{}, receiptOrder{key: key})
}

// WithResponder makes Do and DoAll journal a receipt in one batch with the command, if the call has a key. A call that
// makes several commands uses the returned context only for the last.
func WithResponder(ctx context.Context, respond Responder) context.Context {
	key := receiptOrderOf(ctx).key
	if key == "" {
		return ctx
	}
	return context.WithValue(ctx, receiptOrderKey{}, receiptOrder{key: key, respond: respond})
}

// WithResponse is WithResponder for a response that is complete when the command's views have run.
func WithResponse(ctx context.Context, response proto.Message) context.Context {
	return WithResponder(ctx, func(*state.State, state.Result) proto.Message { return response })
}

// KeepReceipt journals the response of a call that has made its change outside the journal, if the call has a key.
// Without the receipt a repeated call is carried out again, which must be harmless.
func (e *Engine) KeepReceipt(ctx context.Context, response proto.Message) {
	key := receiptOrderOf(ctx).key
	if key == "" {
		return
	}
	encoded, err := proto.Marshal(response)
	if err != nil {
		return // the server cannot send it either
	}
	receipt := &journalv1.Receipt{Key: key, Response: encoded, ExpiresAt: time.Now().Add(idempotency.KeyLifetime).UnixMilli()}
	entry := &journalv1.Entry{Op: &journalv1.Entry_Receipt{Receipt: receipt}}
	_, _ = e.wait(context.WithoutCancel(ctx), e.interactive, command{entry: entry}) // a client that was cut off needs it most
}

// addTo returns views that also journal the receipt, if the order is complete.
func (o receiptOrder) addTo(views Views, core *Core, now time.Time) Views {
	if o.respond == nil {
		return views
	}
	return Views{Before: views.Before, After: func(st *state.State, result state.Result) {
		if views.After != nil {
			views.After(st, result)
		}
		response, err := proto.Marshal(o.respond(st, result))
		if err != nil {
			return // the server cannot send it either
		}
		receipt := &journalv1.Receipt{Key: o.key, Response: response, ExpiresAt: core.entryTime(now) + idempotency.KeyLifetime.Milliseconds()}
		// It is refused only if the key has a receipt, or in a journal of an older format.
		_, _ = core.apply(now, &journalv1.Entry{Op: &journalv1.Entry_Receipt{Receipt: receipt}}, proto.Size(receipt))
	}}
}
