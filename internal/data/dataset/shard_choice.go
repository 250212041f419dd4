// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/data/dataset/remote"
	"github.com/volley-batch/volley/internal/data/table"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// shardVersion tells the contents of shards apart.
type shardVersion struct {
	name, etag string
	size       int64
}

func versionOf(u *volleyv1.Unit) shardVersion {
	return shardVersion{u.GetName(), u.GetEtag(), u.GetSize()}
}

// shardChoice decides for the shards of a map which are known from the table, and which the submit must read, because
// the table may have rows for some of their records. Tasks read the others.
type shardChoice struct {
	known map[shardVersion]*volleyv1.Unit
	// changed are the names of shards that the table has in another version.
	changed map[string]bool
	// mayBeAnywhere says that the table has rows whose records could now be in any shard.
	mayBeAnywhere bool
	// mayBeDamaged are the shards that must be seen to be whole before the job drops a row: see listUncheckedShards.
	mayBeDamaged map[shardVersion]bool
	// lastReadable has by name the newest version of a changed shard that can stand in for it.
	lastReadable map[string]*volleyv1.Unit
	// triedRecords is how many of the source's first records a trial has done.
	triedRecords uint64
	// triedKeys are those of such trials if the job adds. Their rows stay unless the job knows that it has these keys.
	triedKeys []*volleyv1.IdentityPiece
}

func newShardChoice(source unitSource, adds bool, shards []*volleyv1.Unit, notes TableNotes) *shardChoice {
	m := source.m
	c := &shardChoice{known: map[shardVersion]*volleyv1.Unit{}, changed: map[string]bool{}, lastReadable: map[string]*volleyv1.Unit{}}
	isListed := map[shardVersion]bool{}
	for _, u := range shards {
		isListed[versionOf(u)] = true
	}
	isMissing := func(digest []byte) bool { return !notes.Pieces[string(digest)] }
	for _, run := range notes.Runs {
		isAlike := identifiesAlike(m, run.Map)
		for _, u := range run.Units {
			switch {
			case u.GetError() != "" || !isAlike || slices.ContainsFunc(BlobsOfUnit(u), isMissing):
			case !hasPartitionsOf(source, u):
			case isListed[versionOf(u)]:
				c.known[versionOf(u)] = u
			case c.lastReadable[u.GetName()] == nil:
				c.lastReadable[u.GetName()] = u
			}
		}
	}
	// Once a run has replaced the table, the records of the shards that it lacked have been searched for.
	wereSearched := false
	for _, run := range notes.Runs {
		mayHaveMoved := !wereSearched && mayRecordsMove(m, adds)
		hasReplacedTable := !run.Adds && len(run.Units) > 0
		wereSearched = wereSearched || (hasReplacedTable && !adds)
		hasOtherColumns := len(run.Units) > 0 && !hasSameNames(m.GetColumns(), run.Map.GetColumns())
		hasOtherKeys := run.Map.GetFormat() != m.GetFormat() && len(m.GetKeyColumns()) == 0
		if hasOtherKeys || (hasOtherColumns && !adds) {
			continue
		}
		if run.IsTrial && run.Map.GetOver() == m.GetOver() {
			c.triedRecords = max(c.triedRecords, run.Map.GetData().GetRecords())
			if adds { // otherwise the few rows of records that have moved are just dropped
				c.triedKeys = append(c.triedKeys, KeysOf(run.Map.GetData())...)
			}
			continue
		}
		c.mayBeAnywhere = c.mayBeAnywhere || len(run.Units) == 0
		for _, u := range run.Units {
			if c.known[versionOf(u)] == nil && u.GetError() == "" {
				c.changed[u.GetName()] = true
				c.mayBeAnywhere = c.mayBeAnywhere || mayHaveMoved
			}
		}
	}
	return c
}

// listUncheckedShards returns those that no run has read, if a job that replaces the table may drop rows. A source that
// is refused for a damaged shard must lose none.
func listUncheckedShards(c *shardChoice, shards []*volleyv1.Unit, notes TableNotes) map[shardVersion]bool {
	unchecked := map[shardVersion]bool{}
	for _, u := range shards {
		unchecked[versionOf(u)] = true
	}
	mayDropRows := notes.HasUnknownRows
	wasReplaced := false // the rows of the older runs are gone
	for _, run := range notes.Runs {
		hasLostShard := false
		for _, u := range run.Units {
			if u.GetError() == "" {
				delete(unchecked, versionOf(u))
				hasLostShard = hasLostShard || c.known[versionOf(u)] == nil
			}
		}
		hadExactPlan := len(run.Units) == 0 && !run.IsTrial
		if !wasReplaced && (hasLostShard || hadExactPlan) {
			mayDropRows = true
		}
		wasReplaced = wasReplaced || !run.Adds
	}
	if !mayDropRows {
		return nil
	}
	return unchecked
}

// identifiesAlike reports whether a record has the same identity and key in two maps.
func identifiesAlike(a, b *volleyv1.Map) bool {
	return a.GetFormat() == b.GetFormat() && hasSameNames(a.GetColumns(), b.GetColumns()) && hasSameNames(a.GetKeyColumns(), b.GetKeyColumns())
}

// hasPartitionsOf reports whether the folders of a shard gave its records the fields that they give them in a source.
// That depends on where its name begins.
func hasPartitionsOf(source unitSource, u *volleyv1.Unit) bool {
	if u.GetRecords() == 0 || !strings.Contains(u.GetName(), "=") {
		return true
	}
	selected := newSelection(source.m.GetColumns())
	wanted := slices.DeleteFunc(source.partitions.listKeys(), func(key string) bool { return !selected.has(key) })
	own, err := parseIndex(u.GetIndex(), 0)
	return err == nil && hasSameNames(own.partitions.listKeys(), wanted)
}

func hasSameNames(a, b []string) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}

// mayRecordsMove reports whether one in another shard is the same record. A job that adds goes by keys.
func mayRecordsMove(m *volleyv1.Map, adds bool) bool {
	names := m.GetColumns()
	if adds {
		names = m.GetKeyColumns()
	}
	return m.GetFormat() == formatParquet || (len(names) > 0 && !slices.Contains(names, table.URLColumn))
}

// AreUnrelated reports whether a job over the map now can neither reuse nor replace a row of a run over was, since
// their URLs begin differently. It answers true only for maps with units, whose identities may take long to read.
func AreUnrelated(now, was *volleyv1.Map, adds bool) bool {
	for _, m := range []*volleyv1.Map{now, was} {
		goesByURLs := remote.IsURL(m.GetOver()) && m.GetOverList() == "" && len(m.GetKeyColumns()) == 0
		if m.GetData().GetUnits() == nil || !goesByURLs {
			return false
		}
	}
	if now.GetFormat() != formatFiles && mayRecordsMove(now, adds) {
		return false
	}
	return !mayOverlap(now.GetOver(), was.GetOver())
}

// mayOverlap is false if two patterns begin differently.
func mayOverlap(a, b string) bool {
	a = cutBeforeWildcard(a)
	b = cutBeforeWildcard(b)
	return strings.HasPrefix(a, b) || strings.HasPrefix(b, a)
}

func cutBeforeWildcard(over string) string { return over[:strings.IndexAny(over+"*", `*?[{\`)] }

// mustCompare reports whether the submit has to read a shard that is not known.
func (c *shardChoice) mustCompare(shard *volleyv1.Unit) bool {
	return c.mayBeAnywhere || c.changed[shard.GetName()] || c.mayBeDamaged[versionOf(shard)]
}
