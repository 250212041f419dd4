// SPDX-License-Identifier: Apache-2.0

package sharesim

import (
	"flag"
	"fmt"
	"runtime/debug"
	"testing"
	"time"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

var full = flag.Bool("full", false, "run TestTable: five days and three seeds for each number of users and each order")

func TestMain(m *testing.M) {
	// A simulation allocates much and keeps little, so collecting often is wasted.
	debug.SetGCPercent(800)
	m.Run()
}

// order is a row of the table.
type order struct {
	name string
	opts Options
}

var (
	firstCome = order{"first-come", Options{FirstCome: true}}
	fair      = order{"fair", Options{}}
	reclaim   = order{"reclaim", Options{CheckpointEvery: 10 * time.Minute, Settings: []*journalv1.Entry{
		{Op: &journalv1.Entry_SharePolicyPut{SharePolicyPut: &volleyv1.SharePolicy{ReclaimPools: []string{"*"}}}},
	}}}
)

// measure returns the mean of the first seeds.
func (o order) measure(t *testing.T, users, days int, seeds uint64) Result {
	t.Helper()
	var runs []Result
	for seed := range seeds {
		o.opts.Seed, o.opts.Users, o.opts.Days = seed+1, users, days
		runs = append(runs, mustRun(t, o.opts))
	}
	return Mean(runs)
}

// TestTable prints the table of docs/performance.md.
func TestTable(t *testing.T) {
	t.Parallel()
	if !*full {
		t.Skip("it takes minutes: use -full")
	}
	for _, users := range []int{2, 10, 100} {
		for _, o := range []order{firstCome, fair, reclaim} {
			t.Run(fmt.Sprintf("users=%d/%s", users, o.name), func(t *testing.T) {
				t.Parallel()
				r := o.measure(t, users, 5, 3)
				fmt.Printf("%3d users, %-10s  %v\n", users, o.name, r)
			})
		}
	}
}
