// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"
)

var errUsage = errors.New("usage: oracle ask FILE, or oracle serve [-listen ADDRESS] [-takes TIME]")

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	switch {
	case err == nil || errors.Is(err, flag.ErrHelp):
		return
	case errors.Is(err, errUsage):
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
	fmt.Fprintln(os.Stderr, "oracle:", err)
	os.Exit(1)
}

func run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	if len(args) == 0 {
		return errUsage
	}
	flags := flag.NewFlagSet("oracle "+args[0], flag.ContinueOnError)
	flags.SetOutput(stderr)
	switch args[0] {
	case "serve":
		listen := flags.String("listen", "127.0.0.1:8098", "`address` of the model")
		takes := flags.Duration("takes", 10*time.Millisecond, "`time` per answer")
		if err := flags.Parse(args[1:]); err != nil {
			return err
		}
		if flags.NArg() > 0 || *takes < 0 {
			return errUsage
		}
		return serve(ctx, *listen, *takes, stdout)
	case "ask":
		if err := flags.Parse(args[1:]); err != nil {
			return err
		}
		if flags.NArg() != 1 {
			return errUsage
		}
		t := task{url: os.Getenv("ORACLE_URL"), dir: os.Getenv("VOLLEY_CHECKPOINT_DIR"), socket: os.Getenv("VOLLEY_SOCKET")}
		if t.url == "" || t.dir == "" || t.socket == "" {
			return errors.New("ORACLE_URL, VOLLEY_CHECKPOINT_DIR or VOLLEY_SOCKET is not set: run this by `volley run oracle.yaml`")
		}
		return t.run(ctx, flags.Arg(0), stdout)
	}
	return errUsage
}
