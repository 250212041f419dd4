// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"
)

const (
	// flakyLogsVariable names the folder for first logs. Without it, no test runs again.
	flakyLogsVariable = "VOLLEY_TEST_FLAKY_LOGS"
	// orphanWait is how long the children of a test program may hold its output open after its end.
	orphanWait = time.Minute
)

var (
	// failedTest is not anchored, since a test may have printed half a line. Of a subtest it captures the parent.
	failedTest = regexp.MustCompile(`--- FAIL: ([^\s/]+)`)
	// finalVerdict is printed when all tests have ended. With -json, a control character precedes it.
	finalVerdict = regexp.MustCompile(`(?m)^\x16?FAIL$`)
)

// testRun is one run of a package's test program.
type testRun struct {
	argv     []string
	output   string
	exitCode int // -1 after a signal
}

// ranAllTests is false after a panic, a timeout or a call of os.Exit. A rerun would hide the tests that never began.
func (r testRun) ranAllTests() bool {
	return r.exitCode == 1 && finalVerdict.MatchString(r.output) && !slices.Contains(r.argv, "-test.failfast=true")
}

// testsToRerun returns the failed tests if all of them are listed and nothing else is wrong.
func (r testRun) testsToRerun(listed []string) []string {
	if !r.ranAllTests() || strings.Contains(r.output, "WARNING: DATA RACE") {
		return nil
	}
	var failed []string
	for _, match := range failedTest.FindAllStringSubmatch(r.output, -1) {
		if !slices.Contains(listed, match[1]) {
			return nil
		}
		failed = append(failed, match[1])
	}
	slices.Sort(failed)
	return slices.Compact(failed)
}

// rerunner gives the listed tests of one package a second run.
type rerunner struct {
	dir    string // of the package, from the top of the module
	listed []string
	logDir string
}

// newRerunner is for the package in the current directory. Nothing is listed if no log could be kept.
func newRerunner() (rerunner, error) {
	logDir := os.Getenv(flakyLogsVariable)
	if logDir == "" {
		return rerunner{}, nil
	}
	dir, err := dirInModule()
	if err != nil {
		return rerunner{}, err
	}
	byDir, err := parseFlakyList(flakyList)
	return rerunner{dir: dir, listed: byDir[dir], logDir: logDir}, err
}

func dirInModule() (string, error) {
	cwd, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for top := cwd; top != filepath.Dir(top); top = filepath.Dir(top) {
		if _, err := os.Stat(filepath.Join(top, "go.mod")); err == nil {
			return filepath.Rel(top, cwd)
		}
	}
	return "", fmt.Errorf("there is no go.mod in %s or above it", cwd)
}

// run returns nil if each test has passed, a listed one at its first or second run.
func (r rerunner) run(w io.Writer, argv []string) error {
	first, err := runTestProgram(w, argv)
	failed := first.testsToRerun(r.listed)
	if len(failed) == 0 {
		return err
	}
	log, err := r.keepLog(first.output)
	if err != nil {
		return fmt.Errorf("keep the first log: %w", err)
	}
	fmt.Fprintf(w, "running %s again; the first log is %s\n", strings.Join(failed, ", "), log)
	// Go's cache of results needs the list of files that all tests have opened, which a second run would replace.
	again := slices.DeleteFunc(slices.Clone(argv), func(arg string) bool { return strings.HasPrefix(arg, "-test.testlogfile=") })
	_, err = runTestProgram(w, append(again, "-test.run=^("+strings.Join(failed, "|")+")$"))
	return err
}

// keepLog writes a new file, and returns its path.
func (r rerunner) keepLog(output string) (string, error) {
	if err := os.MkdirAll(r.logDir, 0o755); err != nil {
		return "", err
	}
	log, err := os.CreateTemp(r.logDir, strings.ReplaceAll(r.dir, "/", "-")+"-*.log")
	if err != nil {
		return "", err
	}
	_, err = log.WriteString(output)
	return log.Name(), errors.Join(err, log.Close())
}

// runTestProgram copies the program's output to w. It passes on the signals with which `go test` ends a hung program.
func runTestProgram(w io.Writer, argv []string) (testRun, error) {
	var output strings.Builder
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Stdout = io.MultiWriter(w, &output)
	cmd.Stderr = cmd.Stdout
	cmd.WaitDelay = orphanWait
	if err := cmd.Start(); err != nil {
		return testRun{}, err
	}
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGQUIT, syscall.SIGTERM)
	go func() {
		for s := range signals {
			_ = cmd.Process.Signal(s) // it may have ended
		}
	}()
	err := cmd.Wait()
	signal.Stop(signals)
	close(signals)
	return testRun{argv: argv, output: output.String(), exitCode: cmd.ProcessState.ExitCode()}, err
}
