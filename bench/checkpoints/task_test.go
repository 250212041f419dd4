// SPDX-License-Identifier: Apache-2.0

package checkpoints

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/data/objstore/s3test"
	"github.com/volley-batch/volley/internal/sys/clock"
)

// asTask makes the test's program compute: as many steps as the next argument says.
const asTask = "as-task"

// compute prints how long a number of steps has taken. They need a processor and nothing
// else.
func compute(steps string) error {
	n, err := strconv.ParseUint(steps, 10, 64)
	if err != nil {
		return err
	}
	begin, x := time.Now(), uint64(1)
	for range n {
		x ^= x << 13
		x ^= x >> 7
		x ^= x << 17
	}
	if x == 0 {
		return errors.New("a step was lost") // the loop has to be run
	}
	fmt.Println(time.Since(begin).Seconds())
	return nil
}

func task(t *testing.T, steps uint64) float64 {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	out, err := exec.CommandContext(t.Context(), self, asTask, strconv.FormatUint(steps, 10)).Output()
	if err != nil {
		t.Fatal(err)
	}
	took, err := strconv.ParseFloat(strings.TrimSpace(string(out)), 64)
	if err != nil {
		t.Fatal(err)
	}
	return took
}

// slowed is a task that computes while its directory is saved.
type slowed struct {
	// Alone and Saved are for how long it computed the same.
	Alone []float64 `json:"aloneSeconds"`
	Saved []float64 `json:"savedSeconds"`
	// Minute is which part of the directory changes, and is saved, in a minute.
	Minute float64 `json:"changedEachMinute"`
}

// between is from one checkpoint to the next.
const between = 6 * time.Second

// besideTask has a hundredth of the tree change again and again while a task computes, and
// saves it in every other run.
func besideTask(t *testing.T, server *s3test.Server, tree *tree) (s slowed) {
	const calibration = 1 << 28
	steps := uint64(*seconds / task(t, calibration) * calibration)
	store := open(t, server.Bucket("task"))
	defer server.Remove("task")
	l := line(t, store, "bench/1/0")
	for r := range *rounds {
		for i := range 2 {
			save(t, l, tree.dir)
			flushPageCache()
			saved := i != r%2
			ctx, cancel := context.WithCancel(t.Context())
			var beside sync.WaitGroup
			beside.Go(func() {
				for clock.Sleep(ctx, between) == nil {
					s.Minute = float64(tree.change(1)) / float64(tree.bytes) * float64(time.Minute/between)
					if !saved {
						continue
					}
					if _, err := l.Commit(t.Context(), tree.dir, nil); err != nil {
						t.Error(err)
					}
				}
			})
			took := task(t, steps)
			cancel()
			beside.Wait()
			if saved {
				s.Saved = append(s.Saved, took)
			} else {
				s.Alone = append(s.Alone, took)
			}
		}
		t.Logf("round %d: alone %.2fs, while saved %.2fs", r+1, s.Alone[r], s.Saved[r])
	}
	return s
}
