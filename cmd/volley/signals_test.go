// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"io"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/volley-batch/volley/cmd/internal/folder"
)

func TestTimeOfForcedExit(t *testing.T) {
	t.Parallel()
	const secondSignal = time.Hour
	for name, tt := range map[string]struct {
		command func(*signalHandler)
		want    time.Duration
	}{
		"ordinary":       {func(*signalHandler) {}, exitTimeout},
		"with last call": {func(h *signalHandler) { h.hasLastCall.Store(true) }, lastCallTimeout},
		"server":         {func(h *signalHandler) { h.stopsInOrder.Store(true) }, secondSignal},
		"with tasks":     {func(h *signalHandler) { h.working.Store(&folder.Worker{}) }, secondSignal},
		"whose job is terminated late": {func(h *signalHandler) {
			h.hasLastCall.Store(true)
			time.AfterFunc(lastCallTimeout-time.Second, func() { h.stopsInOrder.Store(true) })
		}, secondSignal},
	} {
		synctest.Test(t, func(t *testing.T) {
			h, signals, start := &signalHandler{}, make(chan os.Signal, 2), time.Now()
			tt.command(h)
			signals <- syscall.SIGTERM // the first one again, sent to the group
			defer time.AfterFunc(secondSignal, func() { signals <- os.Interrupt }).Stop()
			h.awaitForcedExit(signals)
			if got := time.Since(start); got != tt.want {
				t.Errorf("%s: exits after %v, want %v", name, got, tt.want)
			}
		})
	}
}

func TestBlockedWriteEndsAfterInterrupt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		reader, pipe := io.Pipe()
		defer reader.Close()
		interrupted, start := make(chan struct{}), time.Now()
		w := &interruptibleWriter{stream: pipe, interrupted: interrupted}
		time.AfterFunc(time.Hour, func() { close(interrupted) })
		for range 2 {
			_, err := io.WriteString(w, "unread")
			if !errors.Is(err, errInterrupted) || time.Since(start) != time.Hour+stalledWriteTimeout || !isCutShort(w) {
				t.Errorf("after %v: %v", time.Since(start), err)
			}
		}
		go func() { _, _ = io.Copy(io.Discard, reader) }()
		synctest.Wait()
		if n, err := io.WriteString(w, "read"); n != 4 || err != nil {
			t.Errorf("with a reader again: %d, %v", n, err)
		}
	})
}
