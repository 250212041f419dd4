// SPDX-License-Identifier: Apache-2.0

package history

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"

	"github.com/anishathalye/porcupine"
)

// View is what a client is shown of a job.
type View struct {
	// Key is the one that the job was submitted with.
	Key string
	Job string
	// Size is the number of tasks, of which so many have come to an end.
	Size, Succeeded, Failed uint64
	// Ended: the state of the job is SUCCEEDED or FAILED.
	Ended     bool
	Cancelled bool
}

type kind uint8

const (
	submit kind = iota
	get
	cancel
	rerun
	rerunFailed
	list
)

// Recorder keeps a history.
type Recorder struct {
	mu    sync.Mutex
	clock int64
	calls []*Call
}

// New makes an empty history.
func New() *Recorder { return &Recorder{} }

func (r *Recorder) begin(c *Call) *Call {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.clock++
	c.recorder, c.begin = r, r.clock
	r.calls = append(r.calls, c)
	return c
}

// Submit begins the submit of a job with a number of tasks.
func (r *Recorder) Submit(client int, key string, size uint64) *Call {
	return r.begin(&Call{client: client, kind: submit, key: key, size: size})
}

// Get begins a query for one job.
func (r *Recorder) Get(client int, key string) *Call {
	return r.begin(&Call{client: client, kind: get, key: key})
}

// Cancel begins the cancellation, or the termination, of a whole job.
func (r *Recorder) Cancel(client int, key string) *Call {
	return r.begin(&Call{client: client, kind: cancel, key: key})
}

// Rerun begins a rerun of all tasks, or of those that have failed.
func (r *Recorder) Rerun(client int, key string, failedOnly bool) *Call {
	k := rerun
	if failedOnly {
		k = rerunFailed
	}
	return r.begin(&Call{client: client, kind: k, key: key})
}

// List begins a listing of jobs.
func (r *Recorder) List(client int) *Call {
	return r.begin(&Call{client: client, kind: list})
}

// Len is the number of calls so far.
func (r *Recorder) Len() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.calls)
}

// Check looks for an order. Calls that have not ended by now have unknown
// outcomes.
func (r *Recorder) Check(o Options) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	byKey := r.operationsByKey()
	model := modelOf(o.Forgets)
	jobs := map[string]string{}
	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		ops := byKey[key]
		for _, p := range ops {
			id := p.Output.(answer).view.Job
			if id == "" {
				continue
			}
			if other, ok := jobs[id]; ok && other != key {
				return &Violation{Key: key, What: fmt.Sprintf("job %s is also that of key %q", id, other), Calls: calls(ops)}
			}
			jobs[id] = key
		}
		result, info := porcupine.CheckOperationsVerbose(model, ops, o.Timeout)
		switch result {
		case porcupine.Ok:
		case porcupine.Unknown:
			return fmt.Errorf("%w: %d calls for key %q", ErrUndecided, len(ops), key)
		default:
			v := &Violation{Key: key, What: "no order of these calls explains the answers", Calls: calls(ops)}
			if o.Picture == "" {
				return v
			}
			return errors.Join(v, writeVisualization(model, info, o.Picture))
		}
	}
	return nil
}

// operationsByKey gives each key its calls.
func (r *Recorder) operationsByKey() map[string][]porcupine.Operation {
	byKey := map[string][]porcupine.Operation{}
	add := func(key string, c *Call, a answer) {
		end := c.end
		if !a.known {
			end = math.MaxInt64
		}
		byKey[key] = append(byKey[key], porcupine.Operation{
			ClientId: c.client, Input: op{c.kind, c.size}, Output: a, Call: c.begin, Return: end,
		})
	}
	for _, c := range r.calls {
		if c.kind != list {
			byKey[c.key] = nil
		}
	}
	for _, c := range r.calls {
		known := c.end != 0
		switch {
		case c.refused, !known && (c.kind == get || c.kind == list):
			// The call had no effect and returned no information.
		case c.kind != list:
			add(c.key, c, answer{known: known, found: c.found, view: c.view})
		default:
			seen := map[string]bool{}
			for _, v := range c.views {
				seen[v.Key] = true
				add(v.Key, c, answer{known: true, found: true, view: v})
			}
			for key := range byKey {
				if c.all && !seen[key] {
					add(key, c, answer{known: true})
				}
			}
		}
	}
	return byKey
}
