// SPDX-License-Identifier: Apache-2.0

package history_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/testing/history"
)

func view(key, job string, succeeded, failed uint64) history.View {
	return history.View{Key: key, Job: job, Size: 4, Succeeded: succeeded, Failed: failed, Ended: succeeded+failed == 4}
}

func cancelled(v history.View) history.View {
	v.Cancelled = true
	return v
}

// TestCheck has histories of one job of four tasks, and says which of them a
// cluster may show.
func TestCheck(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name    string
		forgets bool
		do      func(h *history.Recorder)
		bad     bool
	}{
		{"submit and look", false, func(h *history.Recorder) {
			h.Submit(0, "a", 4).Submitted("1")
			h.Get(1, "a").Found(view("a", "1", 0, 0))
			h.Get(1, "a").Found(view("a", "1", 2, 1))
			h.Get(0, "a").Found(view("a", "1", 3, 1))
			h.List(0).Listed([]history.View{view("a", "1", 3, 1)}, true)
		}, false},
		{"an acknowledged submit is lost", false, func(h *history.Recorder) {
			h.Submit(0, "a", 4).Submitted("1")
			h.Get(1, "a").NotFound()
		}, true},
		{"an acknowledged submit is not in a list", false, func(h *history.Recorder) {
			h.Submit(0, "a", 4).Submitted("1")
			h.List(1).Listed(nil, true)
		}, true},
		{"a page of a list has not all", false, func(h *history.Recorder) {
			h.Submit(0, "a", 4).Submitted("1")
			h.List(1).Listed(nil, false)
		}, false},
		{"a read beside the submit", false, func(h *history.Recorder) {
			s := h.Submit(0, "a", 4)
			h.Get(1, "a").NotFound()
			h.Get(1, "a").Found(view("a", "1", 0, 0))
			s.Submitted("1")
		}, false},
		{"seen, and then not yet there", false, func(h *history.Recorder) {
			s := h.Submit(0, "a", 4)
			h.Get(1, "a").Found(view("a", "1", 0, 0))
			h.Get(1, "a").NotFound()
			s.Submitted("1")
		}, true},
		{"one key, two jobs", false, func(h *history.Recorder) {
			h.Submit(0, "a", 4)
			h.Submit(0, "a", 4).Submitted("1")
			h.Submit(1, "a", 4).Submitted("2")
		}, true},
		{"two keys, one job", false, func(h *history.Recorder) {
			h.Submit(0, "a", 4).Submitted("1")
			h.Submit(1, "b", 4).Submitted("1")
		}, true},
		{"a repeated submit", false, func(h *history.Recorder) {
			h.Submit(0, "a", 4)
			h.Submit(0, "a", 4).Submitted("1")
			h.Submit(0, "a", 4).Submitted("1")
		}, false},
		{"a submit of unknown fate comes late", false, func(h *history.Recorder) {
			h.Submit(0, "a", 4)
			h.Get(1, "a").NotFound()
			h.Get(1, "a").Found(view("a", "1", 0, 0))
		}, false},
		{"a submit of unknown fate comes and goes", false, func(h *history.Recorder) {
			h.Submit(0, "a", 4)
			h.Get(1, "a").Found(view("a", "1", 0, 0))
			h.List(1).Listed(nil, true)
		}, true},
		{"a refused submit makes a job", false, func(h *history.Recorder) {
			h.Submit(0, "a", 4).Refused()
			h.Get(1, "a").Found(view("a", "1", 0, 0))
		}, true},
		{"a job of another size", false, func(h *history.Recorder) {
			h.Submit(0, "a", 5).Submitted("1")
			h.Get(1, "a").Found(view("a", "1", 0, 0))
		}, true},
		{"nobody has asked for it", false, func(h *history.Recorder) {
			h.List(1).Listed([]history.View{view("a", "1", 0, 0)}, false)
		}, true},
		{"counts go back", false, func(h *history.Recorder) {
			h.Submit(0, "a", 4).Submitted("1")
			h.Get(1, "a").Found(view("a", "1", 2, 0))
			h.Get(0, "a").Found(view("a", "1", 1, 0))
		}, true},
		{"counts of reads side by side", false, func(h *history.Recorder) {
			h.Submit(0, "a", 4).Submitted("1")
			x := h.Get(1, "a")
			h.Get(0, "a").Found(view("a", "1", 2, 0))
			x.Found(view("a", "1", 1, 0))
		}, false},
		{"a child too many", false, func(h *history.Recorder) {
			h.Submit(0, "a", 4).Submitted("1")
			h.Get(0, "a").Found(view("a", "1", 4, 1))
		}, true},
		{"the end is taken back", false, func(h *history.Recorder) {
			h.Submit(0, "a", 4).Submitted("1")
			h.Get(0, "a").Found(view("a", "1", 3, 1))
			h.Get(0, "a").Found(view("a", "1", 2, 1))
		}, true},
		{"an ended job changes", false, func(h *history.Recorder) {
			h.Submit(0, "a", 4).Submitted("1")
			h.Get(0, "a").Found(view("a", "1", 3, 1))
			h.Get(0, "a").Found(view("a", "1", 4, 0))
		}, true},
		{"rerun of failed ones", false, func(h *history.Recorder) {
			h.Submit(0, "a", 4).Submitted("1")
			h.Get(0, "a").Found(view("a", "1", 3, 1))
			h.Rerun(0, "a", true).Done()
			h.Get(0, "a").Found(view("a", "1", 3, 0))
			h.Get(0, "a").Found(view("a", "1", 4, 0))
		}, false},
		{"rerun of failed ones forgets results", false, func(h *history.Recorder) {
			h.Submit(0, "a", 4).Submitted("1")
			h.Get(0, "a").Found(view("a", "1", 3, 1))
			h.Rerun(0, "a", true).Done()
			h.Get(0, "a").Found(view("a", "1", 2, 0))
		}, true},
		{"rerun of all, of unknown fate", false, func(h *history.Recorder) {
			h.Submit(0, "a", 4).Submitted("1")
			h.Get(0, "a").Found(view("a", "1", 4, 0))
			h.Rerun(0, "a", false)
			h.Get(0, "a").Found(view("a", "1", 4, 0))
			h.Get(0, "a").Found(view("a", "1", 1, 0))
		}, false},
		{"cancelled, and shows it", false, func(h *history.Recorder) {
			h.Submit(0, "a", 4).Submitted("1")
			h.Cancel(0, "a").Done()
			h.Get(0, "a").Found(cancelled(view("a", "1", 0, 2)))
			h.Get(0, "a").Found(cancelled(view("a", "1", 2, 2)))
		}, false},
		{"cancelled when it had ended", false, func(h *history.Recorder) {
			h.Submit(0, "a", 4).Submitted("1")
			h.Cancel(0, "a").Done()
			h.Get(0, "a").Found(view("a", "1", 4, 0))
		}, false},
		{"an acknowledged cancellation is lost", false, func(h *history.Recorder) {
			h.Submit(0, "a", 4).Submitted("1")
			h.Cancel(0, "a").Done()
			h.Get(0, "a").Found(view("a", "1", 1, 0))
		}, true},
		{"a cancellation is taken back", false, func(h *history.Recorder) {
			h.Submit(0, "a", 4).Submitted("1")
			h.Cancel(0, "a")
			h.Get(0, "a").Found(cancelled(view("a", "1", 0, 1)))
			h.Get(0, "a").Found(view("a", "1", 3, 1))
		}, true},
		{"nobody has cancelled it", false, func(h *history.Recorder) {
			h.Submit(0, "a", 4).Submitted("1")
			h.Cancel(0, "a").Refused()
			h.Get(0, "a").Found(cancelled(view("a", "1", 0, 1)))
		}, true},
		{"cancelled before it was made", false, func(h *history.Recorder) {
			h.Cancel(0, "a").Done()
			h.Submit(0, "a", 4).Submitted("1")
		}, true},
		{"forgotten", true, func(h *history.Recorder) {
			h.Submit(0, "a", 4).Submitted("1")
			h.Get(0, "a").NotFound()
			h.List(0).Listed(nil, true)
		}, false},
		{"made again after it was forgotten", true, func(h *history.Recorder) {
			h.Submit(0, "a", 4).Submitted("1")
			h.Submit(0, "a", 4)
			h.Submit(0, "a", 4).Submitted("7")
			h.Get(0, "a").Found(view("a", "7", 1, 0))
			h.Get(0, "a").Found(view("a", "9", 1, 0))
		}, false},
		{"the forgotten one comes back", true, func(h *history.Recorder) {
			h.Submit(0, "a", 4).Submitted("1")
			h.Submit(0, "a", 4).Submitted("7")
			h.Get(0, "a").Found(view("a", "1", 1, 0))
		}, true},
		{"forgotten, and there again", true, func(h *history.Recorder) {
			h.Submit(0, "a", 4).Submitted("1")
			h.Get(0, "a").NotFound()
			h.Get(0, "a").Found(view("a", "1", 4, 0))
		}, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			h := history.New()
			tt.do(h)
			path := filepath.Join(t.TempDir(), "picture.html")
			err := h.Check(history.Options{Forgets: tt.forgets, Timeout: time.Minute, Picture: path})
			var v *history.Violation
			if tt.bad != errors.As(err, &v) || !tt.bad && err != nil {
				t.Fatalf("violation wanted: %v, got: %v", tt.bad, err)
			}
			if !tt.bad {
				return
			}
			if len(v.Calls) == 0 || !strings.Contains(err.Error(), v.Calls[0]) {
				t.Errorf("it does not tell the calls: %v", err)
			}
			if page, err := os.ReadFile(path); tt.name != "two keys, one job" && (err != nil || !strings.Contains(string(page), "<html")) {
				t.Errorf("no picture: %v", err)
			}
		})
	}
}

// TestManyClients: calls of several goroutines at a map with a lock are in order,
// and those at one that is read without are not.
func TestManyClients(t *testing.T) {
	t.Parallel()
	for _, stale := range []bool{false, true} {
		h := history.New()
		var mu sync.Mutex
		var jobs []history.View
		keys := map[string]bool{}
		var wg sync.WaitGroup
		for client := range 4 {
			wg.Go(func() {
				for i := range 30 {
					key := fmt.Sprint("k", i)
					call := h.Submit(client, key, 4)
					mu.Lock()
					if !keys[key] {
						keys[key] = true
						jobs = append(jobs, view(key, fmt.Sprint(i), 0, 0))
					}
					mu.Unlock()
					call.Submitted(fmt.Sprint(i))
					list := h.List(client)
					mu.Lock()
					seen := slices.Clone(jobs)
					mu.Unlock()
					if stale && i == 17 {
						seen = seen[:10]
					}
					list.Listed(seen, true)
				}
			})
		}
		wg.Wait()
		if err := h.Check(history.Options{Timeout: time.Minute}); (err != nil) != stale {
			t.Errorf("stale reads %v: %v", stale, err)
		}
		if h.Len() != 240 {
			t.Errorf("%d calls, want 240", h.Len())
		}
	}
}

func TestEndsOnce(t *testing.T) {
	t.Parallel()
	defer func() {
		if recover() == nil {
			t.Error("a call that ends twice does not panic")
		}
	}()
	c := history.New().Cancel(0, "a")
	c.Done()
	c.Done()
}
