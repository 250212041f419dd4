// SPDX-License-Identifier: Apache-2.0

package progress

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/volley-batch/volley/internal/text"
	"github.com/volley-batch/volley/internal/text/render"
)

const (
	// minShownTransferBytes is the size from which a transfer is shown at once. A smaller one is if it takes long.
	minShownTransferBytes = 64 << 20
	transferBarCells      = 16
)

// Transfer shows how far the reading or sending of data is: as a bar on a terminal, else as a line now and then.
// It is safe for concurrent use.
type Transfer struct {
	w          io.Writer
	what       string
	isTerminal bool

	mu      sync.Mutex
	lastAt  time.Time
	isShown bool
}

// NewTransfer prints nothing yet.
func NewTransfer(w io.Writer, isTerminal bool, what string) *Transfer {
	return &Transfer{w: w, what: text.Clip(render.Clean(what), 32), isTerminal: isTerminal, lastAt: time.Now()}
}

// Update takes bytes; total is positive.
func (t *Transfer) Update(done, total int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	interval := 15 * time.Second
	if t.isTerminal {
		interval = time.Second / 5
	}
	if time.Since(t.lastAt) < interval && (t.isShown || total < minShownTransferBytes) {
		return
	}
	t.lastAt, t.isShown = time.Now(), true
	if !t.isTerminal {
		fmt.Fprintf(t.w, "%s: %s of %s\n", t.what, render.Bytes(done), render.Bytes(total))
		return
	}
	bar := strings.Repeat("#", int(done*transferBarCells/total))
	fmt.Fprintf(t.w, "\r%s [%-*s] %s of %s\x1b[K", t.what, transferBarCells, bar, render.Bytes(done), render.Bytes(total))
}

// Close removes the bar. It comes after the last Update.
func (t *Transfer) Close() {
	if t.isShown && t.isTerminal {
		fmt.Fprint(t.w, "\r\x1b[K")
	}
}
