// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"time"
)

// options are the flags.
type options struct {
	cells, steps, every int
	pause, patience     time.Duration
}

// errStopped means that the program got SIGTERM and has saved a checkpoint.
var errStopped = errors.New("stopped")

func main() {
	var o options
	flag.IntVar(&o.cells, "cells", 300, "into how many cells the rod is cut")
	flag.IntVar(&o.steps, "steps", 10000, "how long to compute")
	flag.IntVar(&o.every, "every", 500, "steps from one checkpoint to the next")
	flag.DurationVar(&o.pause, "pause", 0, "rest after each step, to have time to look")
	flag.DurationVar(&o.patience, "patience", time.Minute, "how long to wait for another rank")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	defer stop()
	switch err := run(ctx, o); {
	case errors.Is(err, errStopped):
		os.Exit(128 + int(syscall.SIGTERM)) // 0 would mark the job as succeeded
	case err != nil:
		fmt.Fprintln(os.Stderr, "heat:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o options) error {
	rank, size, err := rankFromEnv()
	if err != nil {
		return err
	}
	if o.cells < size || o.steps < 1 || o.every < 1 {
		return fmt.Errorf("%d cells for %d ranks, %d steps, every %d: want a cell for each rank, and a step", o.cells, size, o.steps, o.every)
	}
	first, end := rank*o.cells/size, (rank+1)*o.cells/size
	step, rod, err := loadCheckpoint(o.cells)
	if err != nil {
		return err
	}
	fmt.Printf("rank %d of %d begins at step %d with cells %d to %d\n", rank, size, step, first, end-1)
	r := newPiece(rod, first, end)
	net, err := connectRanks(rank, size, o.patience)
	if err != nil {
		return err
	}
	defer net.close()
	for step < o.steps {
		around, err := net.exchange(edges{Left: r.cells[0], Right: r.cells[len(r.cells)-1], Stop: ctx.Err() != nil})
		if err != nil {
			return fmt.Errorf("step %d: %w", step, err)
		}
		if around.Stop { // all ranks stop at the same step
			if err := saveCheckpoint(r, step); err != nil {
				return err
			}
			fmt.Printf("stopped at step %d\n", step)
			return errStopped
		}
		r.step(around)
		if step++; step%o.every == 0 && step < o.steps {
			if err := saveCheckpoint(r, step); err != nil {
				// Carry on: the next checkpoint may succeed, and failing now would lose more.
				fmt.Fprintln(os.Stderr, "heat:", err)
			}
		}
		time.Sleep(o.pause)
	}
	whole, err := net.gather(r.cells)
	if err != nil || rank > 0 {
		return err
	}
	sum := sha256.New()
	for _, v := range whole {
		_ = binary.Write(sum, binary.LittleEndian, math.Float64bits(v))
	}
	b, err := json.Marshal(map[string]any{"steps": step, "middle": whole[len(whole)/2], "sha256": fmt.Sprintf("%x", sum.Sum(nil))})
	if err != nil {
		return err
	}
	return os.WriteFile("results.json", b, 0o644)
}

// rankFromEnv reads the rank and world size from the variables that torchrun and Volley set.
func rankFromEnv() (rank, size int, err error) {
	for name, into := range map[string]*int{"RANK": &rank, "WORLD_SIZE": &size} {
		if *into, err = strconv.Atoi(os.Getenv(name)); err != nil {
			return 0, 0, fmt.Errorf("%s is %q: run it as a multi-node job (volley run heat.yaml)", name, os.Getenv(name))
		}
	}
	return rank, size, nil
}
