// SPDX-License-Identifier: Apache-2.0

package batchscript

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// maxSignal is SIGRTMAX of Linux.
const maxSignal = 64

// ParseSignal reads USR1, SIGUSR1, usr1 or 10.
func ParseSignal(text string) (syscall.Signal, error) {
	if number, err := parseNumber(text, 1, maxSignal); err == nil {
		return syscall.Signal(number), nil
	}
	if number := unix.SignalNum("SIG" + strings.TrimPrefix(strings.ToUpper(text), "SIG")); number != 0 {
		return number, nil
	}
	return 0, fmt.Errorf("%q is no signal such as USR1 or 10", text)
}

// parseWarningSignal reads [R:][B:]SIGNAL[@SECONDS]. R is about reservations, and means nothing here.
func parseWarningSignal(text string) (Signal, error) {
	colon := strings.LastIndexByte(text, ':')
	flags := strings.ToUpper(text[:colon+1])
	if strings.Trim(flags, "RB:") != "" {
		return Signal{}, errors.New("want [B:]SIGNAL[@SECONDS], such as B:USR1@60")
	}
	name, before, hasBefore := strings.Cut(text[colon+1:], "@")
	number, err := ParseSignal(name)
	if err != nil {
		return Signal{}, err
	}
	seconds := int64(60)
	if hasBefore {
		if seconds, err = parseNumber(before, 0, math.MaxUint16); err != nil {
			return Signal{}, fmt.Errorf("the seconds after @: %w", err)
		}
	}
	return Signal{Number: number, Before: time.Duration(seconds) * time.Second, ToScript: strings.Contains(flags, "B")}, nil
}
