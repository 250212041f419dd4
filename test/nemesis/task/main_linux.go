// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"os"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// exitFailed is the exit code of an index that fails on purpose, and exitBroken
// that of a task which could not do its work.
const (
	exitFailed = 9
	exitBroken = 99
)

func main() {
	code, err := run(os.Args[1:])
	if err != nil {
		_, _ = os.Stderr.WriteString("task: " + err.Error() + "\n")
		code = exitBroken
	}
	os.Exit(code)
}

func run(args []string) (code int, err error) {
	if len(args) == 3 && (args[0] == "gate" || args[0] == "held") {
		return 0, use(args[0], args[1], args[2])
	}
	if len(args) != 3 {
		return 0, errors.New("want DIR KIND SEED")
	}
	seed, err := strconv.ParseUint(args[2], 10, 64)
	if err != nil {
		return 0, err
	}
	index, err := strconv.ParseUint(os.Getenv("VOLLEY_INDEX"), 10, 64)
	if err != nil {
		return 0, err
	}
	attempt := os.Getenv("VOLLEY_ATTEMPT")
	f, err := os.OpenFile(args[0]+"/"+os.Getenv("VOLLEY_NODE")+".log", os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return 0, err
	}
	what := " " + os.Getenv("VOLLEY_JOB_ID") + " " + os.Getenv("VOLLEY_INDEX") + " " + attempt + " " + os.Getenv("VOLLEY_LEASE") + " "
	if err := note(f, "S"+what, "\n"); err != nil {
		return 0, err
	}
	time.Sleep(duration(seed, index))
	if index%10 == 0 && (args[1] == "fail" || args[1] == "retry" && attempt == "1") {
		code = exitFailed
	}
	return code, note(f, "E"+what, " "+strconv.Itoa(code)+"\n")
}

func note(f *os.File, before, after string) error {
	var now unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &now); err != nil {
		return err
	}
	_, err := f.WriteString(before + strconv.FormatInt(now.Nano(), 10) + after)
	return err
}

// duration is 5 to 50 ms, by a hash of seed and index.
func duration(seed, index uint64) time.Duration {
	x := seed ^ index*0x9e3779b97f4a7c15
	x ^= x >> 30
	x *= 0xbf58476d1ce4e5b9
	x ^= x >> 27
	x *= 0x94d049bb133111eb
	x ^= x >> 31
	return 5*time.Millisecond + time.Duration(x%uint64(45*time.Millisecond))
}
