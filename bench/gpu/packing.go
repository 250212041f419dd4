// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"time"
)

const stagePacking = "packing"

type packingResult struct {
	seconds float64
	// Tasks that ran at the same time, and attempts that were not the first.
	maxConcurrent, retries int
}

// attempt is what `volley results` says of a training.
type attempt struct {
	State      string    `json:"state"`
	Attempts   int       `json:"attempts"`
	StartedAt  time.Time `json:"startedAt"`
	DurationMS float64   `json:"durationMs"`
}

func (a *attempt) ended() time.Time {
	return a.StartedAt.Add(time.Duration(a.DurationMS * float64(time.Millisecond)))
}

const packingJob = `name: packing
command: [%q, train, -steps, "%d", -seed, "{index}"%s]
array: %d
resources: {cpu: %s, gpu: %s}
timeout: 20m
env: {%s}
`

// driverEnv is by what a container may say where the driver's libraries are; tasks
// do not have it from their worker.
const driverEnv = "LD_LIBRARY_PATH"

func tail(s string) string { return s[max(0, len(s)-4000):] }

// read takes in the results, a line of JSON each.
func (p *packingResult) read(text []byte, tasks int) error {
	var list []attempt
	d := json.NewDecoder(bytes.NewReader(text))
	for d.More() {
		var a attempt
		if err := d.Decode(&a); err != nil {
			return fmt.Errorf("results: %w", err)
		}
		if !strings.EqualFold(a.State, "succeeded") {
			return fmt.Errorf("a training is %s", a.State)
		}
		p.retries += a.Attempts - 1
		list = append(list, a)
	}
	if len(list) != tasks {
		return fmt.Errorf("%d results, want %d", len(list), tasks)
	}
	// Starts are told in whole milliseconds: one that follows another seems to begin before its
	// end.
	const coarse = time.Millisecond
	for _, a := range list {
		n := 0
		for _, o := range list {
			if !o.StartedAt.After(a.StartedAt) && o.ended().Sub(a.StartedAt) > coarse {
				n++
			}
		}
		p.maxConcurrent = max(p.maxConcurrent, n)
	}
	return nil
}
