// SPDX-License-Identifier: Apache-2.0

package terminal

import (
	"fmt"
	"io"
	"slices"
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

	mu         sync.Mutex
	isShown    map[keyInJob]bool
	shownByJob map[string][]*volleyv1.Finding
}

type keyInJob struct {
	job string
	key finding.Key
}

// Print writes the findings that are new, the gravest first. It skips those that are nil.
func (p *Printer) Print(w io.Writer, style render.Style, list ...*volleyv1.Finding) {
	for _, f := range p.TakeNew("", list) {
		_, _ = fmt.Fprintln(w, Format(f, style)) // there is nowhere to report a broken standard error
	}
}

// TakeNew returns what Print would write, and counts that as shown. A command that tells of several jobs gives the id of
// each, since they may have equal findings. Others leave it empty.
func (p *Printer) TakeNew(job string, list []*volleyv1.Finding) (unseen []*volleyv1.Finding) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.isShown == nil {
		p.isShown = map[keyInJob]bool{}
		p.shownByJob = map[string][]*volleyv1.Finding{}
	}
	for _, f := range finding.GroupByKind(list) {
		if key := (keyInJob{job, finding.KeyOf(f)}); !p.isShown[key] && !p.isShown[keyInJob{"", key.key}] {
			p.isShown[key] = true
			p.shownByJob[job] = append(p.shownByJob[job], f)
			unseen = append(unseen, f)
		}
	}
	return finding.InLanguage(p.Language, unseen)
}

// Shown returns all that TakeNew has counted as shown for a job.
func (p *Printer) Shown(job string) []*volleyv1.Finding {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.shownByJob[job])
}
