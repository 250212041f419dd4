// SPDX-License-Identifier: Apache-2.0

package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"strconv"
	"time"
)

func main() {
	elements := flag.Int("elements", 1<<20, "length of the vector")
	rounds := flag.Int("rounds", 10, "how often it is added up")
	patience := flag.Duration("patience", time.Minute, "how long to wait for another rank")
	flag.Parse()
	if err := run(*elements, *rounds, *patience); err != nil {
		fmt.Fprintln(os.Stderr, "allreduce:", err)
		os.Exit(1)
	}
}

func run(elements, rounds int, patience time.Duration) error {
	rank, size, err := rankFromEnv()
	if err != nil {
		return err
	}
	if elements < size || rounds < 1 {
		return fmt.Errorf("%d elements for %d ranks, %d rounds: want an element for each rank, and a round", elements, size, rounds)
	}
	r, err := joinRing(rank, size, os.Getenv("MASTER_ADDR"), os.Getenv("MASTER_PORT"), patience)
	if err != nil {
		return fmt.Errorf("meet the other ranks at %s:%s: %w", os.Getenv("MASTER_ADDR"), os.Getenv("MASTER_PORT"), err)
	}
	defer r.close()
	began := time.Now()
	for round := range rounds {
		vector := make([]float64, elements)
		for i := range vector {
			vector[i] = float64((rank + 1) * (i%1000 + round))
		}
		if err := r.allreduce(vector); err != nil {
			return fmt.Errorf("round %d: %w", round, err)
		}
		// 1 + 2 + … + n times what every rank had.
		for i, v := range vector {
			if want := float64(size * (size + 1) / 2 * (i%1000 + round)); v != want {
				return fmt.Errorf("round %d: element %d is %v, want %v", round, i, v, want)
			}
		}
	}
	took := time.Since(began)
	moved := float64(2*(size-1)) / float64(size) * float64(elements) * 8 * float64(rounds)
	fmt.Printf("rank %d of %d: %d sums of %d elements are right, %.0f MB/s\n", rank, size, rounds, elements, moved/1e6/took.Seconds())
	if rank > 0 {
		return nil
	}
	b, err := json.Marshal(map[string]any{"ranks": size, "seconds": took.Seconds(), "megabytesPerSecond": moved / 1e6 / took.Seconds()})
	if err != nil {
		return err
	}
	return os.WriteFile("results.json", b, 0o644)
}

// rankFromEnv reads the rank and world size from the variables that torchrun and Volley set.
func rankFromEnv() (rank, size int, err error) {
	for name, into := range map[string]*int{"RANK": &rank, "WORLD_SIZE": &size} {
		if *into, err = strconv.Atoi(os.Getenv(name)); err != nil {
			return 0, 0, fmt.Errorf("%s is %q: run it as a multi-node job (volley run allreduce.yaml)", name, os.Getenv(name))
		}
	}
	if rank < 0 || rank >= size {
		return 0, 0, fmt.Errorf("rank %d of %d", rank, size)
	}
	return rank, size, nil
}
