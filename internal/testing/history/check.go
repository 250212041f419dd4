// SPDX-License-Identifier: Apache-2.0

package history

import (
	"errors"
	"fmt"
	"math"
	"os"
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

func writeVisualization(m porcupine.Model, info porcupine.LinearizationInfo, path string) error {
	f, err := os.Create(path)
	if err != nil {
		return fmt.Errorf("history: %w", err)
	}
	if err := errors.Join(porcupine.Visualize(m, info, f), f.Close()); err != nil {
		return fmt.Errorf("history: picture: %w", err)
	}
	return nil
}
