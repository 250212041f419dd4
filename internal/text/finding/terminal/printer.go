// SPDX-License-Identifier: Apache-2.0

package terminal

import (
	"fmt"
	"io"
	"sync"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Printer shows each finding once, however often a command comes across it. The zero value is ready, and it is safe
// for concurrent use.
type Printer struct {
	// Language must be set before the first use.
	Language finding.Language

	mu    sync.Mutex
	shown map[finding.Key]bool
}

// Print writes the findings that are new, the gravest first. It skips those that are nil.
func (p *Printer) Print(w io.Writer, style render.Style, list ...*volleyv1.Finding) {
	for _, f := range p.TakeNew(list) {
		_, _ = fmt.Fprintln(w, Format(f, style)) // there is nowhere to report a broken standard error
	}
}

// TakeNew returns what Print would write, and counts that as shown.
func (p *Printer) TakeNew(list []*volleyv1.Finding) (unseen []*volleyv1.Finding) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.shown == nil {
		p.shown = map[finding.Key]bool{}
	}
	for _, f := range finding.GroupByKind(list) {
		if key := finding.KeyOf(f); !p.shown[key] {
			p.shown[key] = true
			unseen = append(unseen, f)
		}
	}
	return finding.InLanguage(p.Language, unseen)
}
