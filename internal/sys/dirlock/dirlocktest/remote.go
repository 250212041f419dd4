// SPDX-License-Identifier: Apache-2.0

package dirlocktest

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// Holder is how messages name the process.
const Holder = "process 4711 on gpu17"

func tokenPath(lock string, beat int) string {
	return filepath.Join(lock+".owner", fmt.Sprintf("beat=%d&boot=elsewhere&host=gpu17&mount=1&pid=4711", beat))
}

// HoldSilently gives the lock at path to a process that sends no heartbeat, whoever has it now.
func HoldSilently(t testing.TB, path string) {
	t.Helper()
	if err := os.MkdirAll(path+".owner", 0o700); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(path); err != nil {
		if err := os.WriteFile(path, nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for {
		tokens, err := os.ReadDir(path + ".owner")
		if err == nil && len(tokens) == 0 {
			err = os.WriteFile(tokenPath(path, 0), nil, 0o600)
		} else if err == nil {
			err = os.Rename(filepath.Join(path+".owner", tokens[0].Name()), tokenPath(path, 0))
		}
		if err == nil {
			return
		}
		if !os.IsNotExist(err) { // otherwise the holder's heartbeat came between
			t.Fatal(err)
		}
	}
}

// Hold gives the lock at path to a live process until the end of the test, which fails if the process loses it.
func Hold(t testing.TB, path string) {
	t.Helper()
	HoldSilently(t, path)
	done := make(chan struct{})
	t.Cleanup(func() { <-done })
	go func() {
		defer close(done)
		tick := time.NewTicker(time.Second / 4)
		defer tick.Stop()
		for beat := 0; t.Context().Err() == nil; beat++ {
			select {
			case <-tick.C:
			case <-t.Context().Done():
			}
			if err := os.Rename(tokenPath(path, beat), tokenPath(path, beat+1)); err != nil {
				t.Errorf("the other machine has lost its lock: %v", err)
				return
			}
		}
	}()
}
