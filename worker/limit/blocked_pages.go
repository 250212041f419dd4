// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"cmp"
	"net/url"
	"slices"
	"strings"
	"sync"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// openPage is a request of a crawl that has no response yet.
type openPage struct {
	first textHash // the page that the program asked for, before any redirects
	site  string   // where the request is now
}

// hashPage is the same for a URL in a record and for the spelling in which a client requests it.
func hashPage(page *url.URL) textHash {
	query, _ := url.QueryUnescape(escapeStrayBytes(page.RawQuery)) // its escapes are valid
	return hashText(strings.ToLower(page.Host) + cmp.Or(page.Path, "/") + "?" + query)
}

// BlockedPages learns from a job's tasks that run into pauses what records do not tell: to which site a page
// redirects, and which columns the program fetches. The zero value is ready. It is safe for concurrent use.
type BlockedPages struct {
	sites   recentMap[string] // by openPage.first
	columns sync.Map          // a set of names
}

// NoteOpenPages remembers the requests of a task that waits for the pause awaited, which is one of ps.
func (b *BlockedPages) NoteOpenPages(w *Waits, ps *Pauses, awaited *volleyv1.Pause) {
	pages := w.listOpenPages()
	isDirect := slices.ContainsFunc(pages, func(p openPage) bool { return p.site == awaited.GetKey() })
	for _, p := range pages {
		if ps.ofSite(awaited.GetLimit(), p.site) != nil {
			b.sites.put(p.first, strings.Clone(p.site))
		} else if !isDirect { // its robots.txt redirects to the paused site
			b.sites.put(p.first, awaited.GetKey())
		}
	}
}

// LearnColumn reports whether a record has a noted page that is still paused, and remembers in which column.
func (b *BlockedPages) LearnColumn(ps *Pauses, limit string, columns, values []string) bool {
	i := slices.IndexFunc(values, func(value string) bool { return b.pauseOfPage(ps, limit, value) != nil })
	if i >= 0 {
		b.columns.Store(strings.Clone(columns[i]), true)
	}
	return i >= 0
}

// PauseOfRecord is Pauses.OfRecord with what has been learned.
func (b *BlockedPages) PauseOfRecord(ps *Pauses, limit string, columns, values []string) *volleyv1.Pause {
	pause := ps.OfRecord(limit, values)
	for i, column := range columns {
		if _, ok := b.columns.Load(column); ok {
			pause = cmp.Or(pause, ps.OfRecord(limit, values[i:i+1]), b.pauseOfPage(ps, limit, values[i]))
		}
	}
	return pause
}

func (b *BlockedPages) pauseOfPage(ps *Pauses, limit, value string) *volleyv1.Pause {
	for _, scheme := range []string{"", "http://"} {
		if page, err := parseLenientURL(scheme + value); err == nil && page.Host != "" {
			return ps.ofSite(limit, b.sites.get(hashPage(page)))
		}
	}
	return nil
}
