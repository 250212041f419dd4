// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"context"
	"log/slog"
	"time"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/audit"
	"github.com/volley-batch/volley/internal/cluster/pki"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

// Engine is what the package needs of the engine.
type Engine interface {
	Do(ctx context.Context, e *journalv1.Entry) (state.Result, error)
	DoAll(ctx context.Context, commands []engine.Command) []engine.Outcome
	View(ctx context.Context, f func(*state.State)) error
}

// Config configures an Authorizer and a Service.
type Config struct {
	// Engine is needed for the Service, and to check a worker's Hello against the
	// known nodes.
	Engine Engine
	// CA signs certificates. If it is nil, this coordinator issues none and its
	// callers use the local credential.
	CA *pki.CA
	// Token is the local credential. Empty: there is none.
	Token string
	// GossipKeys returns the keys for machines that join. May be nil.
	GossipKeys func() [][]byte
	// Audit may be nil.
	Audit *audit.Log
	// Logger may be nil.
	Logger *slog.Logger
	// Now is for tests. Default: time.Now.
	Now func() time.Time
}

func (c *Config) setDefaults() {
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Now == nil {
		c.Now = time.Now
	}
}
