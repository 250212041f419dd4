// SPDX-License-Identifier: Apache-2.0

package nemesis

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/volley-batch/volley/internal/testing/history"
)

// Event is the begin or the end of a call of a client, as a client process writes
// it down.
type Event struct {
	// At is when, in nanoseconds of the boot clock.
	At int64 `json:"at"`
	// Call is the number of the call in its process.
	Call   int    `json:"call"`
	Client int    `json:"client"`
	What   string `json:"what"` // of a begin: submit, get, cancel, list
	Key    string `json:"key,omitempty"`
	Size   uint64 `json:"size,omitempty"`
	Kind   string `json:"kind,omitempty"` // of the job

	// End is how it has ended, empty for a begin: ok, refused, missing, unknown.
	End   string         `json:"end,omitempty"`
	Job   string         `json:"job,omitempty"`
	Views []history.View `json:"views,omitempty"`
	All   bool           `json:"all,omitempty"`
	Error string         `json:"error,omitempty"`

	process int
}

// Ends of calls.
const (
	endOK      = "ok"
	endRefused = "refused"
	endMissing = "missing"
	endUnknown = "unknown"
)

// ReadEvents reads what client processes have written.
func ReadEvents(paths ...string) ([]Event, error) {
	var all []Event
	for i, path := range paths {
		list, err := readLines[Event](path)
		if err != nil {
			return nil, err
		}
		for _, e := range list {
			e.process = i
			all = append(all, e)
		}
	}
	// Of one moment, begins come first: then the calls overlap, which asks less
	// of the cluster.
	slices.SortStableFunc(all, func(a, b Event) int {
		if c := cmp.Compare(a.At, b.At); c != 0 {
			return c
		}
		return cmp.Compare(len(a.End), len(b.End))
	})
	return all, nil
}

// readLines reads a file of JSON, a value in each line.
func readLines[T any](path string) ([]T, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var list []T
	d := json.NewDecoder(bufio.NewReaderSize(f, 1<<20))
	for {
		var v T
		switch err := d.Decode(&v); err {
		case nil:
			list = append(list, v)
		case io.EOF:
			return list, nil
		default:
			return nil, fmt.Errorf("%s: %w", path, err)
		}
	}
}

// callID is a call of any process.
type callID struct{ process, call int }

func (e Event) id() callID { return callID{e.process, e.Call} }

// redundantCalls are the calls of unknown fate that had an equal one of unknown fate
// begun before. There is an order without them if there is one at all: a second
// submit or cancellation changes nothing, and what it would change as the first,
// the earlier one may have changed at that moment. With them, a search for an
// order would try all of their subsets, and a client that asks a dead coordinator
// a hundred times makes more of those than there is time for.
func redundantCalls(events []Event) map[callID]bool {
	answered := map[callID]bool{}
	for _, e := range events {
		if e.End != "" && e.End != endUnknown {
			answered[e.id()] = true
		}
	}
	type what struct{ what, key string }
	first, list := map[what]bool{}, map[callID]bool{}
	for _, e := range events {
		if e.End != "" || answered[e.id()] || e.What != "submit" && e.What != "cancel" {
			continue
		}
		if w := (what{e.What, e.Key}); first[w] {
			list[e.id()] = true
		} else {
			first[w] = true
		}
	}
	return list
}

// Record makes a history of events in the order of time.
func Record(events []Event) *history.Recorder {
	h := history.New()
	open := map[callID]*history.Call{}
	skip := redundantCalls(events)
	for _, e := range events {
		at := e.id()
		if skip[at] {
			continue
		}
		client := e.process*1000 + e.Client
		if e.End == "" {
			switch e.What {
			case "submit":
				open[at] = h.Submit(client, e.Key, e.Size)
			case "get":
				open[at] = h.Get(client, e.Key)
			case "cancel":
				open[at] = h.Cancel(client, e.Key)
			case "list":
				open[at] = h.List(client)
			}
			continue
		}
		c := open[at]
		delete(open, at)
		switch {
		case c == nil || e.End == endUnknown:
		case e.End == endRefused:
			c.Refused()
		case e.End == endMissing:
			c.NotFound()
		case e.What == "submit":
			c.Submitted(e.Job)
		case e.What == "get":
			c.Found(e.Views[0])
		case e.What == "cancel":
			c.Done()
		case e.What == "list":
			c.Listed(e.Views, e.All)
		}
	}
	return h
}
