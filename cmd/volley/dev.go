// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"net"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/cmd/internal/folder"
	"github.com/volley-batch/volley/console"
	"github.com/volley-batch/volley/internal/cluster/credential"
)

func newDevCommand(a *app) *cobra.Command {
	var listen, consoleAddr, fake, keep string
	var jobs int
	var ended keepOptions
	var http httpOptions
	c := &cobra.Command{
		Use:   "dev",
		Short: "Run a coordinator and a worker for this directory",
		Long: `Run a coordinator and a worker in one process until SIGINT, SIGTERM or SIGHUP, with
the state in .volley. Commands in this directory and below find it automatically;
others need its address. Schedules fire while it runs.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return runDev(cmd.Context(), a, listen, consoleAddr, jobs, fake, keep, ended, http)
		},
	}
	c.Flags().StringVar(&listen, "listen", defaultListen, "loopback `address` of the API; port 0 picks a free one")
	c.Flags().IntVarP(&jobs, "jobs", "j", 0, "CPUs of the worker, which is how many one-CPU tasks run at once (default: all)")
	c.Flags().StringVar(&consoleAddr, "console", anyLoopbackPort, "loopback `address` of the web console, or off")
	ended.register(c.Flags())
	http.register(c.Flags())
	c.Flags().StringVar(&fake, "fake-gpus", "", fakeGPUsHelp)
	maxOutputFlag(c.Flags(), &keep)
	return c
}

func runDev(ctx context.Context, a *app, listen, consoleAddr string, jobs int, fake, keep string, ended keepOptions, http httpOptions) (err error) {
	if err := http.check(); err != nil {
		return err
	}
	if err := ended.check(); err != nil {
		return err
	}
	if jobs < 0 {
		return usagef("--jobs %d: want a number from 1, or 0 for all CPUs", jobs)
	}
	if listen, err = checkLoopback(listen); err != nil {
		return err
	}
	var pages net.Listener
	if consoleAddr != consoleOff {
		if pages, err = listenOnLoopback(ctx, "--console", consoleAddr); err != nil {
			return err
		}
		defer func() { _ = pages.Close() }()
	}
	kept, err := parseMaxOutput(keep)
	if err != nil {
		return err
	}
	devices, err := findDevices(fake, false)
	if err != nil {
		return err
	}
	token, fresh, err := tokenFor(listen)
	if err != nil {
		return err
	}
	serves := false
	defer func() {
		if fresh && !serves {
			_ = credential.Remove(listen) // best effort: a stale credential grants nothing
		}
	}()
	in, err := folder.Serve(ctx, opener(a), folder.ServerOptions{
		Listen: listen, Token: token, HTTP: http.addr, HTTPCert: http.cert, HTTPKey: http.key, KeepAge: ended.givenAge(), KeepJobs: ended.givenJobs(),
		Worker: folder.WorkerOptions{CPUMilli: int64(jobs) * 1000, MaxOutput: kept, Devices: devices, FakeGPUs: fake},
	})
	if err != nil {
		return inUseError(listen, err)
	}
	defer func() { err = errors.Join(err, in.Close()) }()
	serves = true
	if err := credential.Save(in.ListenAddr(), token); err != nil {
		return err
	}
	a.printf("volley %s serves %s\n", version(), filepath.Dir(in.Dir()))
	a.printf("  here and below   volley submit FILE\n")
	a.printf("  elsewhere        VOLLEY_ADDR=%s volley submit FILE\n", in.ListenAddr())
	if url := in.HTTPURL(); url != "" {
		a.printf("  AWS Batch        eval \"$(volley aws env)\" points clients at %s\n", url)
	}
	if pages != nil {
		link, stop := startConsole(a, pages, console.Options{
			Connect: console.Connect(in.Client()), Name: filepath.Base(filepath.Dir(in.Dir())), IsFolder: true, Checkpoints: newCheckpointLister(a, in.Dir()),
		})
		defer stop()
		a.printf("  console          %s\n", link)
	}
	a.printf("Ctrl-C stops it; unfinished jobs continue at the next start\n")
	select {
	case <-ctx.Done():
		return nil
	case err := <-in.Err():
		return err
	}
}
