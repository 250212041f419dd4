// SPDX-License-Identifier: Apache-2.0

package objstoretest

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/data/objstore"
)

func faulty(t *testing.T, seed uint64, faults Faults) (*Faulty, objstore.Store) {
	t.Helper()
	d, err := objstore.OpenDir(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	return NewFaulty(d, seed, faults), d
}

func TestFaultyWithoutFaults(t *testing.T) {
	t.Parallel()
	Run(t, func(t *testing.T) objstore.Store {
		f, _ := faulty(t, 1, Faults{})
		return f
	})
}

func TestFaultyPut(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name   string
		faults Faults
		cond   objstore.Condition
		want   error
		done   bool
	}{
		{"before", Faults{Before: 1}, objstore.Condition{}, ErrInjected, false},
		{"after", Faults{After: 1}, objstore.Condition{}, ErrInjected, true},
		{"refused", Faults{Refused: 1}, objstore.Condition{Absent: true}, objstore.ErrCondition, true},
		{"nothing to refuse", Faults{Refused: 1}, objstore.Condition{}, nil, true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			f, inner := faulty(t, 1, tt.faults)
			if _, err := f.Put(t.Context(), "a", strings.NewReader("x"), tt.cond); !errors.Is(err, tt.want) {
				t.Errorf("put: %v, want %v", err, tt.want)
			}
			if got := len(list(t, inner, "")) > 0; got != tt.done {
				t.Errorf("done: %v, want %v", got, tt.done)
			}
		})
	}
}

func TestFaultyGet(t *testing.T) {
	t.Parallel()
	f, inner := faulty(t, 1, Faults{Broken: 1})
	put(t, inner, "a", []byte("0123456789"))
	if data, _, err := read(t, f, "a", 2, 6); string(data) != "234" || !errors.Is(err, ErrInjected) {
		t.Errorf("got %q, %v", data, err)
	}
}

func TestFaultyDelete(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		faults Faults
		left   []string
	}{{Faults{Before: 1}, []string{"b", "c"}}, {Faults{After: 1}, nil}} {
		f, inner := faulty(t, 1, tt.faults)
		for _, key := range []string{"a", "b", "c"} {
			put(t, inner, key, nil)
		}
		if err := f.Delete(t.Context(), "a", "b", "c"); !errors.Is(err, ErrInjected) {
			t.Errorf("delete: %v", err)
		}
		if d := cmp.Diff(tt.left, list(t, inner, "")); d != "" {
			t.Errorf("%+v (-want +got):\n%s", tt.faults, d)
		}
	}
}

func TestFaultyList(t *testing.T) {
	t.Parallel()
	f, _ := faulty(t, 1, Faults{Lagging: 1})
	for _, key := range []string{"a", "b", "c"} {
		put(t, f, key, []byte(key))
	}
	// Each shows what there was when the one before it began.
	for step, want := range [][]string{nil, {"a", "b", "c"}, {"a", "b", "c"}, {"a", "c", "d"}} {
		if got := list(t, f, ""); !slices.Equal(got, want) {
			t.Errorf("list %d: %q, want %q", step, got, want)
		}
		if step == 1 {
			put(t, f, "d", nil)
			put(t, f, "a", []byte("new")) // no new key
			if err := f.Delete(t.Context(), "b"); err != nil {
				t.Fatal(err)
			}
		}
	}

	f, _ = faulty(t, 1, Faults{Cut: 1})
	for _, key := range []string{"a", "b", "c", "d"} {
		put(t, f, key, nil)
	}
	var keys []string
	var last error
	for obj, err := range f.List(t.Context(), "") {
		keys, last = append(keys, obj.Key), err
	}
	if !slices.Equal(keys, []string{"a", "b", ""}) || !errors.Is(last, ErrInjected) {
		t.Errorf("a list that is cut: %q, %v", keys, last)
	}
}

func TestFaultySlow(t *testing.T) {
	t.Parallel()
	f, _ := faulty(t, 1, Faults{Slow: 1, Delay: time.Hour})
	synctest.Test(t, func(t *testing.T) {
		begin := time.Now()
		put(t, f, "a", nil)
		if took := time.Since(begin); took <= 0 || took > time.Hour {
			t.Errorf("it took %v", took)
		}
	})
}

// TestFaultySeed: the same calls meet the same faults, whoever comes first.
func TestFaultySeed(t *testing.T) {
	t.Parallel()
	run := func(seed uint64) string {
		f, _ := faulty(t, seed, Faults{Before: 0.3, After: 0.3, Broken: 0.3})
		lines := make([]string, 10)
		var wg sync.WaitGroup
		for i := range lines {
			wg.Go(func() {
				key := fmt.Sprint("key-", i)
				for range 10 {
					_, err := f.Put(t.Context(), key, strings.NewReader("xx"), objstore.Condition{})
					body, _, getErr := f.Get(t.Context(), key, 0, -1)
					if getErr == nil {
						_, getErr = io.ReadAll(body)
						body.Close()
					}
					lines[i] += fmt.Sprint(errors.Is(err, ErrInjected), errors.Is(getErr, ErrInjected), " ")
				}
			})
		}
		wg.Wait()
		return strings.Join(lines, "\n")
	}
	first := run(1)
	if d := cmp.Diff(first, run(1)); d != "" {
		t.Errorf("the same seed (-first +second):\n%s", d)
	}
	if first == run(2) {
		t.Error("another seed gives the same faults")
	}
}
