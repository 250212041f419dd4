// SPDX-License-Identifier: Apache-2.0

package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"time"
)

// resultsFile is where volley looks for what a task reports.
const resultsFile = "results.json"

// results are what one image gives.
type results struct {
	Label string `json:"label"`
	// Score runs from 0 (as near to the second class as to this one) to 1 (at the centroid).
	Score  float64 `json:"score"`
	Width  int     `json:"width"`
	Height int     `json:"height"`
	Format string  `json:"format"`
	// Share of strong edges among all pixels.
	EdgeDensity float64 `json:"edge_density"`
	Brightness  float64 `json:"brightness"`
}

// Kinds of failure, each with an exit code of its own.
var (
	errUsage = errors.New("usage")
	errImage = errors.New("not a readable image")
)

// exitCode follows sysexits.h where it has a code: 65 is EX_DATAERR.
func exitCode(err error) int {
	switch {
	case err == nil || errors.Is(err, flag.ErrHelp):
		return 0
	case errors.Is(err, errUsage):
		return 2
	case errors.Is(err, errImage):
		return 65
	}
	return 1
}

func main() {
	err := run(os.Args[1:], os.Stdout, os.Stderr)
	code := exitCode(err)
	if code != 0 {
		fmt.Fprintln(os.Stderr, "classify:", err)
	}
	os.Exit(code)
}

func run(args []string, stdout, stderr io.Writer) error {
	flags := flag.NewFlagSet("classify", flag.ContinueOnError)
	flags.SetOutput(stderr)
	modelFile := flags.String("model", "model.json", "model, read to classify, written by -train")
	folder := flags.String("train", "", "fit a model to the images in `DIR`/<label>/")
	warm := flags.Bool("serve", false, "label the images that volley gives, or those that JSON lines on standard input name")
	load := flags.Duration("load", 0, "with -serve: take this long to load the model, as a large one does")
	logFile := flags.String("log", "", "with -serve: append the path of each image to `FILE` before it is labelled")
	count := flags.Int("generate", 0, "write `N` images, made from those in the first folder that follows, into the second")
	corrupt := flags.Int("corrupt", 0, "with -generate: cut `N` of the files off")
	if err := flags.Parse(args); err != nil {
		if errors.Is(err, flag.ErrHelp) {
			return err
		}
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	switch {
	case *folder != "" && flags.NArg() > 0:
		return fmt.Errorf("%w: -train takes no image, got %q", errUsage, flags.Arg(0))
	case *folder != "":
		return runTrain(*folder, *modelFile, stdout)
	case *warm && flags.NArg() > 0:
		return fmt.Errorf("%w: -serve takes no image, got %q", errUsage, flags.Arg(0))
	case *warm:
		return runServe(*modelFile, *logFile, *load, stdout, stderr)
	case *count > 0 && flags.NArg() != 2:
		return fmt.Errorf("%w: -generate wants two folders, got %d arguments", errUsage, flags.NArg())
	case *count > 0:
		return generate(flags.Arg(0), flags.Arg(1), *count, *corrupt)
	case flags.NArg() != 1:
		return fmt.Errorf("%w: want one image, got %d arguments", errUsage, flags.NArg())
	}
	return runClassify(*modelFile, flags.Arg(0), stdout)
}

func runTrain(folder, modelFile string, stdout io.Writer) error {
	examples, err := readExamples(folder)
	if err != nil {
		return err
	}
	m, err := fit(examples)
	if err != nil {
		return fmt.Errorf("train on %s: %w", folder, err)
	}
	if err := writeJSON(modelFile, m, "  "); err != nil {
		return err
	}
	for _, c := range m.Classes {
		fmt.Fprintf(stdout, "%-10s %d images\n", c.Label, c.Images)
	}
	return nil
}

func runServe(modelFile, logFile string, load time.Duration, stdout, stderr io.Writer) error {
	m, err := readModel(modelFile)
	if err != nil {
		return err
	}
	time.Sleep(load)
	fmt.Fprintln(stderr, "the model is loaded")
	path := os.Getenv("VOLLEY_SOCKET")
	if path == "" {
		return serveLines(os.Stdin, stdout, m.label)
	}
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: path})
	if err != nil {
		return fmt.Errorf("connect to the worker: %w", err)
	}
	defer func() { _ = conn.Close() }() // the worker has all rows by then
	if logFile == "" {
		return serve(conn, m.label)
	}
	log, err := os.OpenFile(logFile, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return fmt.Errorf("-log: %w", err)
	}
	defer log.Close()
	return serve(conn, func(image string) (results, error) {
		fmt.Fprintln(log, image)
		return m.label(image)
	})
}

func runClassify(modelFile, image string, stdout io.Writer) error {
	m, err := readModel(modelFile)
	if err != nil {
		return err
	}
	r, err := m.label(image)
	if err != nil {
		return err
	}
	if err := writeJSON(resultsFile, r, ""); err != nil {
		return err
	}
	fmt.Fprintf(stdout, "%s: %s (score %.2f)\n", image, r.Label, r.Score)
	return nil
}

// writeJSON writes a temporary file and renames it, so that a killed task never leaves a partial
// result.
func writeJSON(name string, v any, indent string) error {
	text, err := json.MarshalIndent(v, "", indent)
	if indent == "" {
		text, err = json.Marshal(v)
	}
	if err != nil {
		return fmt.Errorf("encode %s: %w", name, err)
	}
	if err := os.WriteFile(name+".tmp", append(text, '\n'), 0o644); err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	if err := os.Rename(name+".tmp", name); err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	return nil
}
