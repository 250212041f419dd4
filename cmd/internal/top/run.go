// SPDX-License-Identifier: Apache-2.0

package top

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	tea "charm.land/bubbletea/v2"
)

// Terminal is where a view is drawn.
type Terminal struct {
	In  io.Reader
	Out io.Writer
	// Environ is what is known of the terminal, as of os.Environ.
	Environ []string
}

// Run draws until the user quits or ctx ends, and leaves the terminal as it was.
// When it has returned, no query is in flight.
func Run(ctx context.Context, t Terminal, o Options) error {
	asking, stop := context.WithCancel(ctx)
	asked := &pendingQueries{source: o.Source}
	defer asked.end()
	defer stop()
	o.Source = asked.query
	m := newModel(asking, o, time.Now())
	p := tea.NewProgram(m, tea.WithContext(ctx), tea.WithInput(t.In), tea.WithOutput(t.Out), tea.WithEnvironment(t.Environ), tea.WithoutSignalHandler())
	_, err := p.Run()
	switch {
	case m.fatal != nil:
		return m.fatal
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case errors.Is(err, tea.ErrInterrupted):
		return nil
	}
	return err
}

// pendingQueries tracks the queries in flight.
type pendingQueries struct {
	source Source
	mu     sync.Mutex
	ended  bool
	open   sync.WaitGroup
}

func (q *pendingQueries) query(ctx context.Context, what Query) (*Snapshot, error) {
	q.mu.Lock()
	if q.ended {
		q.mu.Unlock()
		return nil, context.Canceled
	}
	q.open.Add(1)
	q.mu.Unlock()
	defer q.open.Done()
	return q.source(ctx, what)
}

// end waits for the queries in flight, and refuses new ones.
func (q *pendingQueries) end() {
	q.mu.Lock()
	q.ended = true
	q.mu.Unlock()
	q.open.Wait()
}
