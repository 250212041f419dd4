// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime"
	"sync"
	"time"

	"github.com/volley-batch/volley/coordinator/sim"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	code := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	os.Exit(code)
}

func run(ctx context.Context, args []string, out, errs io.Writer) int {
	var o sim.Options
	f := flag.NewFlagSet("volley-sim", flag.ContinueOnError)
	f.SetOutput(errs)
	count := f.Uint64("seeds", 500, "how many seeds to run")
	first := f.Uint64("first", 1, "the first seed to run")
	f.Uint64Var(&o.Seed, "seed", 0, "run only this seed, and print the whole trace if it fails")
	f.IntVar(&o.Coordinators, "coordinators", 0, "number of coordinators, 1 or 3; 0 leaves it to the seed")
	only := f.Bool("only-coordinators", false, "inject faults into coordinators only")
	f.StringVar(&o.Scenario, "scenario", "", "inject only this scenario's faults; default: all faults")
	bug := f.String("bug", "none", "a bug to plant")
	if err := f.Parse(args); err != nil {
		return 2
	}
	var err error
	if o.Bug, err = sim.BugNamed(*bug); err != nil {
		fmt.Fprintln(errs, "volley-sim: -bug:", err)
		return 2
	}
	if o.Scenario != "" {
		if err := sim.ScenarioNamed(o.Scenario); err != nil {
			fmt.Fprintln(errs, "volley-sim: -scenario:", err)
			return 2
		}
	}
	if o.Coordinators != 0 && o.Coordinators != 1 && o.Coordinators != 3 || f.NArg() > 0 {
		fmt.Fprintf(errs, "volley-sim: -coordinators %d, arguments %q: want 0, 1 or 3 and no arguments\n", o.Coordinators, f.Args())
		return 2
	}
	if *only {
		o.Only = sim.FaultsOfCoordinators
	}
	if o.Seed > 0 {
		*first, *count, o.TraceLen = o.Seed, 1, 1_000_000
	}
	total, done, err := runSeeds(ctx, o, *first, *count, errs)
	fmt.Fprintf(out, "%d seeds: %+v\n", done, total)
	if err != nil {
		fmt.Fprintln(out, err)
		return 1
	}
	if done < *count {
		return 130
	}
	return 0
}

// runSeeds runs count seeds on all cores until one fails.
func runSeeds(ctx context.Context, o sim.Options, first, count uint64, progress io.Writer) (total sim.Stats, done uint64, failed error) {
	var mu sync.Mutex
	next, reportedAt := first, time.Now()
	nextSeed := func() (seed uint64, ok bool) {
		mu.Lock()
		defer mu.Unlock()
		seed, ok = next, failed == nil && ctx.Err() == nil && next-first < count
		if ok {
			next++
		}
		return seed, ok
	}
	var wg sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			for seed, ok := nextSeed(); ok; seed, ok = nextSeed() {
				o := o
				o.Seed = seed
				stats, err := sim.Run(o)
				mu.Lock()
				total.Add(stats)
				done++
				var f *sim.Failure
				if err != nil && (failed == nil || errors.As(failed, &f) && f.Seed > seed) {
					failed = err // report the smallest seed
				}
				if time.Since(reportedAt) > 10*time.Second {
					reportedAt = time.Now()
					fmt.Fprintf(progress, "%d of %d seeds\n", done, count)
				}
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	return total, done, failed
}
