// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"

	"github.com/volley-batch/volley/cmd/internal/folder"
	"github.com/volley-batch/volley/internal/sys/systemd"
)

// backgroundMain is the process that continues a folder's jobs after their command has exited.
func backgroundMain(args []string) int {
	dir, options, err := folder.ParseBackgroundArgs(args)
	if err != nil {
		return exitUsage
	}
	a := newApp()
	a.verbose = true
	a.dir = dir
	ctx, stop := a.signals.interruptible(context.Background())
	defer stop()
	systemd.OutlastLogout(ctx)
	options.Devices, err = findDevices(options.FakeGPUs, true)
	if err == nil {
		err = folder.RunInBackground(ctx, opener(a), options)
	}
	status := exitStatus(ctx, err)
	if err != nil {
		a.printError(a.err, status, err)
	}
	return status
}
