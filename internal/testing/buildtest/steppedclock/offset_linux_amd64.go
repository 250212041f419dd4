// SPDX-License-Identifier: Apache-2.0

package steppedclock

import (
	"hash/fnv"
	"math/rand/v2"
	"os"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"github.com/volley-batch/volley/internal/testing/buildtest"
)

// stepEvery is the time between two random steps.
const stepEvery = 7 * time.Second

// offset points to the seconds that the assembly adds to the wall clock.
var offset *atomic.Int64 //nolint:unused // read by the assembly

// interceptClock has the runtime read its clocks through the assembly of this package.
func interceptClock()

func init() {
	switch file, seed := os.Getenv(buildtest.ClockFile), os.Getenv(buildtest.ClockSeed); {
	case file != "":
		offset = mapOffset(file)
	case seed != "":
		offset = randomOffset(seed)
	default:
		return
	}
	interceptClock()
}

// mapOffset maps the file, so that a write to it takes effect at once.
func mapOffset(name string) *atomic.Int64 {
	f, err := os.Open(name)
	if err != nil {
		panic(err)
	}
	defer f.Close()
	b, err := syscall.Mmap(int(f.Fd()), 0, 8, syscall.PROT_READ, syscall.MAP_SHARED)
	if err != nil {
		panic(err)
	}
	return (*atomic.Int64)(unsafe.Pointer(&b[0]))
}

// randomOffset takes another value every stepEvery, of up to an hour in either direction.
func randomOffset(seed string) *atomic.Int64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(seed)) // a hash does not fail
	rng := rand.New(rand.NewPCG(h.Sum64(), 0))
	seconds := new(atomic.Int64)
	step := func() { seconds.Store(rng.Int64N(7201) - 3600) }
	step()
	go func() {
		for range time.Tick(stepEvery) {
			step()
		}
	}()
	return seconds
}
