// SPDX-License-Identifier: Apache-2.0

package buildtest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
)

// Variables of the environment of a program that was built with [SteppedClock].
const (
	// ClockFile names a file with the seconds by which the wall clock is off, as an int64 in
	// the byte order of the machine. It may be overwritten, but not truncated or replaced.
	ClockFile = "VOLLEY_TEST_CLOCK_FILE"
	// ClockSeed is any text: the seed of steps of up to an hour, every seven seconds.
	ClockSeed = "VOLLEY_TEST_CLOCK_SEED"
)

// Overlay writes files into dir, and returns the flag of [Build] that has the compiler read
// them in place of those of the tree. The keys are absolute paths. Every package that imports
// a changed one is compiled again.
func Overlay(dir string, files map[string]string) (flag string, err error) {
	replace := map[string]string{}
	for name, text := range files {
		replace[name] = filepath.Join(dir, "source"+strconv.Itoa(len(replace)))
		if err := os.WriteFile(replace[name], []byte(text), 0o600); err != nil {
			return "", err
		}
	}
	list, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, "overlay.json")
	return "-overlay=" + path, os.WriteFile(path, list, 0o600)
}

// SteppedClock returns the files of an [Overlay] for a volley whose wall clock is set by
// [ClockFile] or [ClockSeed]. Except on linux/amd64 the error is [errors.ErrUnsupported].
func SteppedClock(ctx context.Context) (map[string]string, error) {
	if runtime.GOOS != "linux" || runtime.GOARCH != "amd64" {
		return nil, fmt.Errorf("step the clock of a program on %s/%s: %w", runtime.GOOS, runtime.GOARCH, errors.ErrUnsupported)
	}
	dir, err := run(ctx, "0", "list", "-find", "-f", "{{.Dir}}", module+"cmd/volley")
	if err != nil {
		return nil, err
	}
	return map[string]string{
		filepath.Join(strings.TrimSpace(dir), "steppedclock.go"): "package main\n\nimport _ \"" + module + "internal/testing/buildtest/steppedclock\"\n",
	}, nil
}
