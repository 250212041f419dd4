// SPDX-License-Identifier: Apache-2.0

package folderlog

import (
	"cmp"
	"path"
	"slices"
	"sort"

	checkpointv1 "github.com/volley-batch/volley/proto/volley/checkpoint/v1"
)

// Route is the way that a version would have taken in a shared folder.
type Route struct {
	// Version is nil for a restored file.
	Version *checkpointv1.FileVersion
	// IsCurrent: the node has this version now.
	IsCurrent bool
	// Moves is empty for a version that stays where it was written.
	Moves []Move
	// Path is where it is now; empty: it is removed.
	Path string
	// Doubt is a change that the version may have come before or after; nil: there is none.
	Doubt *checkpointv1.FolderChange
}

// Move is what one change does to a version.
type Move struct {
	Change *checkpointv1.FolderChange
	// To is its next path; empty: it is removed.
	To string
}

// Replay has the logs of all nodes of an attempt.
type Replay struct {
	nodes []*nodeLog
	// tidiers are the nodes that have changed any folder.
	tidiers []*nodeLog
}

// NewReplay takes the logs in the order of the nodes. That of an older worker is nil.
func NewReplay(logs []*checkpointv1.FolderLog) *Replay {
	answers := map[uint64]int{}
	var commits []uint64
	for _, log := range logs {
		for _, round := range log.GetCommits() {
			answers[round]++
			if answers[round] == len(logs) {
				commits = append(commits, round)
			}
		}
	}
	r := &Replay{}
	for _, log := range logs {
		n := indexLog(log, commits)
		r.nodes = append(r.nodes, n)
		if len(log.GetChanges()) > 0 {
			r.tidiers = append(r.tidiers, n)
		}
	}
	for _, writer := range r.nodes {
		r.collectForeignChanges(writer)
	}
	return r
}

func (r *Replay) collectForeignChanges(writer *nodeLog) {
	writer.foreignChanges = map[string][]tidying{}
	for _, tidier := range r.tidiers {
		for folder, all := range tidier.changesOf {
			changes := slices.DeleteFunc(slices.Clone(all), func(c *checkpointv1.FolderChange) bool { return writer.hasMirrored(tidier, c) })
			if len(changes) > 0 {
				writer.foreignChanges[folder] = append(writer.foreignChanges[folder], tidying{tidier, changes})
			}
		}
	}
}

// Presence says what a node has at a path now.
type Presence int

// The values of Presence.
const (
	Absent Presence = iota
	Restored
	Written
)

// TracePath returns the routes of all that a node has had at a path, oldest first. Of two that end at one path, the later
// counts. A version that a renaming may or may not have taken along has a route for either case.
func (r *Replay) TracePath(node int, name string, presence Presence) (routes []Route) {
	writer := r.nodes[node]
	versions := writer.versionsOf[name]
	if len(versions) == 0 && presence == Restored {
		versions = []*checkpointv1.FileVersion{nil}
	}
	if len(versions) == 0 && presence == Written {
		versions = []*checkpointv1.FileVersion{{Path: []byte(name)}}
	}
	var earlier *checkpointv1.FileVersion
	for i, v := range versions {
		start := Route{Version: v, IsCurrent: presence != Absent && i == len(versions)-1, Path: name}
		routes = append(routes, traceVersion(start, presence, race{writer: writer, version: v, earlier: earlier})...)
		earlier = v
	}
	return routes
}

// TraceRestored returns what has happened to a restored file, whether or not the node has written its path again.
func (r *Replay) TraceRestored(node int, name string) []Move {
	return traceVersion(Route{IsCurrent: true, Path: name}, Restored, race{writer: r.nodes[node]})[0].Moves
}

// traceVersion looks for the first change that takes a version from its path.
func traceVersion(route Route, presence Presence, of race) (routes []Route) {
	for _, next := range findRaces(route.Path, of) {
		if next.wasRemovedFirst(presence) {
			break
		}
		o := before
		if of.version != nil {
			o = next.decideOrder()
		}
		if o == before {
			return append(routes, followChanges(route, next))
		}
		if o == undecided {
			route.Doubt = next.change
		}
		if o == undecided && !isRemoval(next.change) {
			routes = append(routes, followChanges(route, next))
		}
	}
	if route.IsCurrent {
		routes = append(routes, route)
	}
	return routes
}

// findRaces returns, in their order, the changes around a path that may be the first after a version.
func findRaces(name string, of race) (races []race) {
	for folder := range pathAndParents(name) {
		for _, foreign := range of.writer.foreignChanges[folder] {
			of.tidier = foreign.tidier
			first := sort.Search(len(foreign.changes), func(i int) bool { return proveWrite(of, foreign.changes[i]) != after })
			for _, c := range foreign.changes[first:] {
				of.change = c
				if of.version != nil && of.mayBeRmdir() {
					continue
				}
				races = append(races, of)
				if proveWrite(of, c) == before {
					break
				}
			}
		}
	}
	slices.SortStableFunc(races, func(a, b race) int {
		if a.tidier == b.tidier {
			return cmp.Compare(a.change.GetAt().GetChanges(), b.change.GetAt().GetChanges())
		}
		return int((&race{writer: a.tidier, tidier: b.tidier, change: b.change}).proveOrder(a.change.GetAt()))
	})
	return races
}

// proveWrite is orderByProof for another change, and also for restored files and those without a log.
func proveWrite(of race, c *checkpointv1.FolderChange) order {
	of.change = c
	switch {
	case of.version == nil:
		return before
	case of.version.GetWritten() == nil:
		return undecided
	}
	return of.orderByProof()
}

// followChanges applies a change and the later ones of the same tidier: no other node has the folder under its new name.
func followChanges(route Route, first race) Route {
	for c := first.change; c != nil; c = first.tidier.findNextChange(route.Path, c) {
		if isRemoval(c) {
			route.Path = ""
			route.Moves = append(route.Moves, Move{Change: c})
			break
		}
		route.Path = rebase(route.Path, string(c.GetPath()), string(c.GetRenamedTo()))
		route.Moves = append(route.Moves, Move{c, route.Path})
	}
	return route
}

// Arrival is a folder that one node has moved into the directory. What other nodes had written to it is in no log.
type Arrival struct {
	Node     int
	From, To string
	// LeftBehind has examples of what other nodes have at From, by the paths that they would have at To.
	LeftBehind []string
}

// FindArrivals looks only at the last renaming of each node, which is that of its last save.
func (r *Replay) FindArrivals() (arrivals []Arrival) {
	for node, tidier := range r.nodes {
		c := tidier.findLastRenaming()
		a := Arrival{Node: node, From: string(c.GetPath()), To: string(c.GetRenamedTo())}
		if !isOutside(a.From) {
			continue
		}
		for _, writer := range r.nodes {
			for _, name := range writer.GetNamesBeside() {
				if path.Dir(string(name)) == a.From && !writer.hasMirrored(tidier, c) {
					a.LeftBehind = append(a.LeftBehind, rebase(string(name), a.From, a.To))
				}
			}
		}
		arrivals = append(arrivals, a)
	}
	return arrivals
}

// FindRenamedFolders returns the names that folders had before any node renamed them.
func (r *Replay) FindRenamedFolders() (folders []string) {
	for _, tidier := range r.tidiers {
		for _, c := range tidier.GetChanges() {
			if !isRemoval(c) {
				folders = append(folders, string(c.GetPath()))
			}
		}
	}
	return folders
}

// FindVacatedFolders returns the folders that a node has removed or renamed since it has last written a file.
func (r *Replay) FindVacatedFolders() (folders []string) {
	for _, tidier := range r.tidiers {
		written := tidier.findLastWrite()
		for _, c := range tidier.GetChanges() {
			if c.GetAt().GetEarliestNs() >= written.GetEarliestNs() {
				folders = append(folders, string(c.GetPath()))
			}
		}
	}
	return folders
}
