// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"net"
	"net/http"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/folder"
	"github.com/volley-batch/volley/console"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	anyLoopbackPort = "127.0.0.1:0"
	consoleOff      = "off"
)

func newConsoleCommand(a *app) *cobra.Command {
	var listen string
	var onlyPrint bool
	c := &cobra.Command{
		Use:   "console",
		Short: "Open the web console",
		Long: `Serve web pages for the cluster, or for this directory's .volley, until Ctrl-C, and
open them in a browser. They show and change what your other commands can.

The link signs one browser in, within a minute. Opening it later, or again, prints
a new one. From another machine, forward the port with ssh -L; the local port may
differ.`,
		Example: "  volley console\n  volley console --print --listen 127.0.0.1:7490",
		Args:    cobra.NoArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return runConsole(cmd.Context(), a, listen, onlyPrint) },
	}
	c.Flags().StringVar(&listen, "listen", anyLoopbackPort, "loopback `address` of the pages; port 0 picks a free one")
	c.Flags().BoolVar(&onlyPrint, "print", false, "print the link, and open no browser")
	return c
}

func runConsole(ctx context.Context, a *app, listen string, onlyPrint bool) error {
	listener, err := listenOnLoopback(ctx, "--listen", listen)
	if err != nil {
		return err
	}
	defer func() { _ = listener.Close() }()
	sessions, err := folder.OpenConsole(ctx, opener(a))
	if err != nil {
		return err
	}
	defer sessions.Close()
	options := console.Options{Connect: sessions.Connect, Name: sessions.Name, IsFolder: sessions.Location.Dir != "", Checkpoints: newCheckpointLister(a, sessions.Location.Dir)}
	link, stop := startConsole(a, listener, options)
	defer stop()
	a.printf("%s\n", link)
	fmt.Fprintln(a.err, "the link works once, within a minute; after that, opening it prints a new one here. Ctrl-C stops the console")
	if a.getenv("SSH_CONNECTION") != "" {
		_, port, _ := net.SplitHostPort(listener.Addr().String())
		host, _ := os.Hostname() // only for the hint
		fmt.Fprintf(a.err, "on your own machine, first run: ssh -N -L %s:%s %s\n", port, listener.Addr(), host)
	}
	if browser := findBrowser(a.getenv); browser != "" && !onlyPrint {
		file, err := openInBrowser(browser, link)
		defer os.Remove(file)
		if err != nil {
			fmt.Fprintf(a.err, "no browser was started (%v): open the link yourself\n", err)
		}
	}
	<-ctx.Done()
	return nil
}

// listenOnLoopback refuses other addresses: a console has its user's rights, and no TLS.
func listenOnLoopback(ctx context.Context, flag, addr string) (net.Listener, error) {
	loopback, err := checkLoopback(addr)
	if err != nil {
		return nil, usagef("%s %q: want a loopback address and a port, as in 127.0.0.1:7490; from another machine, use ssh -L", flag, addr)
	}
	return listenForPages(ctx, flag, loopback)
}

func listenForPages(ctx context.Context, flag, addr string) (net.Listener, error) {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", addr)
	if err != nil {
		return nil, &client.Error{Kind: client.Refused, Err: err, Msg: fmt.Sprintf("%v; choose another address with %s", err, flag)}
	}
	return listener, nil
}

// startConsole returns the first link, and prints later ones.
func startConsole(a *app, listener net.Listener, o console.Options) (link string, stop func()) {
	o.Connect = withMaskedLogs(o.Connect)
	o.Warnings = readWarningsForConsole
	var server *console.Server
	newLink := func() string { return "http://" + listener.Addr().String() + server.NewLink() }
	o.OnOldLink = func() { a.printf("%s\n", newLink()) }
	server = console.New(o)
	return newLink(), servePages(listener, server)
}

// startWall serves the wall screen of a coordinator.
func startWall(ctx context.Context, addr string, c *client.Client) (url string, stop func(), err error) {
	listener, err := listenForPages(ctx, "--console", addr)
	if err != nil {
		return "", nil, err
	}
	host, _, _ := net.SplitHostPort(addr)
	machine, _ := os.Hostname() // without it, addresses still work
	return "http://" + listener.Addr().String(), servePages(listener, console.NewWall(c, host, machine)), nil
}

func servePages(listener net.Listener, pages http.Handler) (stop func()) {
	server := &http.Server{Handler: pages, ReadTimeout: 10 * time.Second, IdleTimeout: time.Minute, MaxHeaderBytes: 64 << 10}
	go func() { _ = server.Serve(listener) }() // it retries until it is closed
	return func() { _ = server.Close() }
}

// findBrowser returns the program that opens a page, or nothing if there is no desktop.
func findBrowser(getenv func(string) string) string {
	switch {
	case runtime.GOOS == "darwin":
		return cmp.Or(getenv("BROWSER"), "open")
	case getenv("DISPLAY") != "" || getenv("WAYLAND_DISPLAY") != "":
		return cmp.Or(getenv("BROWSER"), "xdg-open")
	}
	return getenv("BROWSER")
}

// openInBrowser passes the link in a private file, which the caller removes: other users can read a command line.
// A browser that cannot read temporary files, such as a snap, shows an error, and the user must open the printed link.
func openInBrowser(browser, link string) (file string, err error) {
	f, err := os.CreateTemp("", "volley-console-*.html")
	if err != nil {
		return "", err
	}
	_, err = fmt.Fprintf(f, `<!doctype html><meta http-equiv="refresh" content="0;url=%s">`, link)
	if err := errors.Join(err, f.Close()); err != nil {
		return f.Name(), err
	}
	cmd := exec.Command(browser, f.Name())
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // Ctrl-C must not end the browser
	return f.Name(), cmd.Start()
}

type consoleConnectFunc = func(context.Context, func(console.Session) error) error

// withMaskedLogs hides the values of secrets in all logs that the console reads.
func withMaskedLogs(connect consoleConnectFunc) consoleConnectFunc {
	return func(ctx context.Context, use func(console.Session) error) error {
		return connect(ctx, func(s console.Session) error {
			readLogs := s.Logs
			s.Logs = func(ctx context.Context, ref client.Ref, req *volleyv1.ReadLogsRequest) iter.Seq2[*volleyv1.ReadLogsResponse, error] {
				req.MaskSecrets = true
				return readLogs(ctx, ref, req)
			}
			return use(s)
		})
	}
}
