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
)

// baseURL names the variable in which Volley passes the proxy URL of the limit "catalogue".
const baseURL = "VOLLEY_LIMIT_URL_CATALOGUE"

var errUsage = errors.New("usage: crawler fetch, or crawler serve [-listen ADDRESS] [-rate N]")

func main() {
	err := run(context.Background(), os.Args[1:], os.Stdout, os.Stderr)
	switch {
	case err == nil || errors.Is(err, flag.ErrHelp):
		return
	case errors.Is(err, errUsage):
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
	fmt.Fprintln(os.Stderr, "crawler:", err)
	os.Exit(1)
}

func run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	if len(args) == 0 {
		return errUsage
	}
	flags := flag.NewFlagSet("crawler "+args[0], flag.ContinueOnError)
	flags.SetOutput(stderr)
	switch args[0] {
	case "serve":
		listen := flags.String("listen", "127.0.0.1:8099", "`address` of the API")
		rate := flags.Int("rate", 300, "allow `N` requests in any second")
		if err := flags.Parse(args[1:]); err != nil {
			return err
		}
		if flags.NArg() > 0 || *rate < 1 {
			return errUsage
		}
		ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
		defer stop()
		return serve(ctx, *listen, *rate, stdout)
	case "fetch":
		if err := flags.Parse(args[1:]); err != nil {
			return err
		}
		if flags.NArg() > 0 {
			return errUsage
		}
		base := os.Getenv(baseURL)
		if base == "" {
			return fmt.Errorf("%s is not set: run this by `volley run crawl.yaml`", baseURL)
		}
		return fetch(ctx, base, os.Stdin, stdout)
	}
	return errUsage
}
