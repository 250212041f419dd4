// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/volley-batch/volley/internal/text"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// preparationShownAfter is how long a step lasts before it is reported.
const preparationShownAfter = time.Second

// preparation tells the client what a node does before a job's tasks can start. The zero value is ready. It and its
// steps are safe for concurrent use.
type preparation struct {
	mu    sync.Mutex
	steps []*preparationStep // the open ones; the first is shown
}

// begin opens a step. A total of 0 bytes: not known.
func (p *preparation) begin(line string, totalBytes int64) *preparationStep {
	step := &preparationStep{of: p, began: time.Now(), totalBytes: totalBytes}
	step.setText(line)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.steps = append(p.steps, step)
	return step
}

// currentWait returns nil unless a step has taken a while.
func (p *preparation) currentWait(now time.Time) *volleyv1.Wait {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.steps) == 0 || now.Sub(p.steps[0].began) < preparationShownAfter {
		return nil
	}
	s := p.steps[0]
	return &volleyv1.Wait{Kind: volleyv1.WaitKind_WAIT_KIND_PREPARATION, Detail: *s.line.Load(), DoneBytes: s.doneBytes.Load(), TotalBytes: s.totalBytes}
}

type preparationStep struct {
	of         *preparation
	began      time.Time
	totalBytes int64
	doneBytes  atomic.Int64
	line       atomic.Pointer[string]
}

func (s *preparationStep) setText(line string) {
	s.line.Store(new(text.Clip(strings.ToValidUTF8(line, "?"), maxTrouble)))
}

func (s *preparationStep) addBytes(n int64) { s.doneBytes.Add(n) }

func (s *preparationStep) end() {
	s.of.mu.Lock()
	defer s.of.mu.Unlock()
	s.of.steps = slices.DeleteFunc(s.of.steps, func(other *preparationStep) bool { return other == s })
}
