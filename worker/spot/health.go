// SPDX-License-Identifier: Apache-2.0

package spot

import (
	"log/slog"
	"sync"
)

// failuresBeforeWarning is how many requests in a row have to fail to be logged.
const failuresBeforeWarning = 3

// sourceHealth warns once when any part of a source stops answering, and logs when all are back.
type sourceHealth struct {
	log *slog.Logger

	mu     sync.Mutex
	failed map[string]int // in a row, by part; none is zero
	warned bool
}

func newHealth(log *slog.Logger) *sourceHealth {
	return &sourceHealth{log: log, failed: make(map[string]int)}
}

func (h *sourceHealth) noteResult(part string, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if err != nil {
		h.failed[part]++
		if h.failed[part] == failuresBeforeWarning && !h.warned {
			h.warned = true
			h.log.Warn("cannot read notices; retrying", "part", part, "error", err)
		}
		return
	}
	delete(h.failed, part)
	if h.warned && len(h.failed) == 0 {
		h.warned = false
		h.log.Info("notices can be read again")
	}
}
