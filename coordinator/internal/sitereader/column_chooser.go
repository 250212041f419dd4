// SPDX-License-Identifier: Apache-2.0

package sitereader

import (
	"iter"
	"strings"

	"github.com/volley-batch/volley/internal/text/sitename"
)

// maxCachedOrigins bounds columnChooser.sites.
const maxCachedOrigins = 4096

// columnChooser finds the site that a record is fetched from. It is not safe for concurrent use.
type columnChooser struct {
	// command is the text in which the job may name columns.
	command string
	sites   map[string]string // by origin
}

func newColumnChooser(command string) *columnChooser {
	return &columnChooser{command: command, sites: map[string]string{}}
}

// siteOfRecord returns the site of one of the record's URLs; empty: it has none. Others may only say where that was found,
// so a column that the command names goes first, then the column "url", then the first.
func (c *columnChooser) siteOfRecord(fields iter.Seq2[string, string]) string {
	var best string
	bestRank := 0
	for column, value := range fields {
		origin, rank := c.rankField(column, value)
		if rank > bestRank {
			best = origin
			bestRank = rank
		}
	}
	site, isCached := c.sites[best]
	if !isCached {
		if len(c.sites) == maxCachedOrigins {
			clear(c.sites)
		}
		best = strings.Clone(best) // a reader reuses its memory
		site = sitename.OfOrigin(best)
		c.sites[best] = site
	}
	return site
}

// rankField returns the origin in a field, and how likely that is fetched; 0: it has none.
func (c *columnChooser) rankField(column, value string) (origin string, rank int) {
	before, _, isNamed := strings.Cut(c.command, "{"+column+"}")
	for _, scheme := range []string{"http://", "https://"} {
		if isNamed && strings.HasSuffix(before, scheme) {
			value = scheme + value
		}
	}
	origin = sitename.OriginOf(value)
	switch {
	case origin == "":
		return "", 0
	case isNamed:
		return origin, 3
	case strings.EqualFold(column, "url"):
		return origin, 2
	}
	return origin, 1
}
