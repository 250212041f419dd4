// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/testing/arrivals"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "limits:", err)
		os.Exit(1)
	}
}

// result is of one contestant, a value for each round.
type result struct {
	contestant contestant
	most       []float64 // in one window, as a part of the limit
	used       []float64 // of what might have been used, all workers wanting more
	some       []float64 // the same with three workers of ten that want anything
}

func run(ctx context.Context) error {
	var t test
	flag.IntVar(&t.workers, "workers", 10, "how many `workers` share the limit")
	flag.IntVar(&t.amount, "amount", 200, "`requests` that may arrive within one window")
	flag.DurationVar(&t.window, "window", time.Second, "length of the window")
	length := flag.Duration("for", 10*time.Second, "how long each measurement takes")
	rounds := flag.Int("rounds", 3, "how often everything is measured")
	only := flag.String("only", "", "measure the contestants only whose `name` has this in it")
	write := flag.String("write", "", "write the table into this Markdown `file`, and a plot beside it")
	flag.Parse()
	if flag.NArg() > 0 {
		return fmt.Errorf("unknown argument %q", flag.Arg(0))
	}
	if t.workers < 10 || t.amount < t.workers || t.window < 100*time.Millisecond || *rounds < 1 || *length < 2*t.window {
		return fmt.Errorf("want 10 workers at least, a request for each, windows of 100ms or more, and two of them for each measurement")
	}
	contestants := slices.DeleteFunc(slices.Clone(contestants), func(c contestant) bool { return !strings.Contains(c.name, *only) })
	if len(contestants) == 0 {
		return fmt.Errorf("no contestant has %q in its name", *only)
	}
	results := make([]result, len(contestants))
	for r := range *rounds {
		for i, c := range contestants {
			results[i].contestant = c
			for _, wanting := range []int{t.workers, t.workers * 3 / 10} {
				most, used, err := measure(ctx, c, t, wanting, *length)
				if err != nil {
					return fmt.Errorf("%s: %w", c.name, err)
				}
				results[i].most = append(results[i].most, most)
				if wanting == t.workers {
					results[i].used = append(results[i].used, used)
				} else {
					results[i].some = append(results[i].some, used)
				}
				fmt.Printf("round %d  %-20s %2d workers want  most in a window %.3f  used %.3f\n", r+1, c.name, wanting, most, used)
			}
		}
	}
	table := markdown(t, *length, *rounds, results)
	fmt.Print("\n", table)
	if *write == "" {
		return nil
	}
	return publish(*write, table, results)
}

// measure lets some of the workers send as fast as they may.
func measure(ctx context.Context, c contestant, t test, wanting int, length time.Duration) (most, used float64, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	worker, end, err := c.start(ctx, t)
	if err != nil {
		return 0, 0, err
	}
	defer end()
	s := arrivals.New()
	var wg sync.WaitGroup
	for i := range wanting {
		w := worker(i)
		for range 8 {
			wg.Go(func() {
				for w(ctx) == nil {
					s.Add()
				}
			})
		}
	}
	if err := clock.Sleep(ctx, length); err != nil {
		return 0, 0, err
	}
	cancel()
	wg.Wait()
	// The first window apart: what was saved up is used in it.
	n := 0
	for _, at := range s.All() {
		if at >= t.window && at < length {
			n++
		}
	}
	may := float64(t.amount) * float64(length-t.window) / float64(t.window)
	return float64(s.MaxInWindow(t.window)) / float64(t.amount), float64(n) / may, nil
}

func median(v []float64) float64 {
	v = slices.Sorted(slices.Values(v))
	return v[len(v)/2]
}
