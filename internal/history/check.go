// SPDX-License-Identifier: Apache-2.0

package history

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

// Options of a check.
type Options struct {
	// Forgets: the cluster forgets jobs that have ended.
	Forgets bool
	// Timeout of the search for one key. 0: none. See ErrUndecided.
	Timeout time.Duration
	// Picture is the path of an HTML visualization that is written for a violation. Empty: none.
	Picture string
}

// ErrUndecided means that the check timed out; the history may or may not be valid.
var ErrUndecided = errors.New("history: undecided")

// Violation is a history that no order explains.
type Violation struct {
	Key  string
	What string
	// Calls for the key, by their begin.
	Calls []string
}

func (v *Violation) Error() string {
	return fmt.Sprintf("history of key %q: %s\n  %s", v.Key, v.What, strings.Join(v.Calls, "\n  "))
}

// Check looks for an order. Calls that have not ended by now have unknown
// outcomes.
func (r *Recorder) Check(o Options) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	byKey := r.split()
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
			return errors.Join(v, picture(model, info, o.Picture))
		}
	}
	return nil
}

// split gives each key its calls.
func (r *Recorder) split() map[string][]porcupine.Operation {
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

func calls(ops []porcupine.Operation) (lines []string) {
	for _, p := range ops {
		end := "never"
		if p.Return != math.MaxInt64 {
			end = fmt.Sprint(p.Return)
		}
		lines = append(lines, fmt.Sprintf("[%d, %s] client %d: %s", p.Call, end, p.ClientId, describe(p.Input.(op), p.Output.(answer))))
	}
	return lines
}

func picture(m porcupine.Model, info porcupine.LinearizationInfo, path string) error {
	f, err := os.Create(path)
	if err != nil {
		return fmt.Errorf("history: %w", err)
	}
	if err := errors.Join(porcupine.Visualize(m, info, f), f.Close()); err != nil {
		return fmt.Errorf("history: picture: %w", err)
	}
	return nil
}
