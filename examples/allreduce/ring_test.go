// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"net"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/testing/porttest"
)

// freePort is the test's alone, as MASTER_PORT is a job's.
func freePort(t *testing.T) string {
	t.Helper()
	_, port, err := net.SplitHostPort(porttest.Addr(t))
	if err != nil {
		t.Fatal(err)
	}
	return port
}

func TestSum(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 2, 3, 5} {
		t.Run(strconv.Itoa(size), func(t *testing.T) {
			t.Parallel()
			const n = 1003 // no multiple of the ranks
			port := freePort(t)
			sums := make([][]float64, size)
			var wg sync.WaitGroup
			for rank := range size {
				wg.Go(func() {
					r, err := joinRing(rank, size, "127.0.0.1", port, 2*time.Minute)
					if err != nil {
						t.Errorf("rank %d: %v", rank, err)
						return
					}
					defer r.close()
					v := make([]float64, n)
					for i := range v {
						v[i] = float64(rank*n + i)
					}
					if err := r.allreduce(v); err != nil {
						t.Errorf("rank %d: %v", rank, err)
					}
					sums[rank] = v
				})
			}
			wg.Wait()
			want := make([]float64, n)
			for i := range want {
				for rank := range size {
					want[i] += float64(rank*n + i)
				}
			}
			for rank, got := range sums {
				if !slices.Equal(got, want) {
					t.Errorf("rank %d has another sum", rank)
				}
			}
		})
	}
}

// TestGone: who waits for a rank that never comes gives up, and says for which.
func TestGone(t *testing.T) {
	t.Parallel()
	_, err := joinRing(0, 2, "127.0.0.1", freePort(t), 50*time.Millisecond)
	if timeout := net.Error(nil); !errors.As(err, &timeout) || !timeout.Timeout() {
		t.Errorf("nobody came: %v", err)
	}
	if _, err = joinRing(1, 2, "127.0.0.1", freePort(t), 50*time.Millisecond); err == nil {
		t.Error("met nobody")
	}
}
