// SPDX-License-Identifier: Apache-2.0

package folder

import (
	"context"
	"errors"
	"time"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/embedded"
)

// ServerOptions say how `volley dev` serves a folder.
type ServerOptions struct {
	// Listen is a loopback host:port, and Token what its clients send.
	Listen, Token string
	// HTTP, HTTPCert and HTTPKey are as in coordinator.Config.
	HTTP, HTTPCert, HTTPKey string
	Worker                  WorkerOptions
	// KeepAge and KeepJobs are as in Needs.
	KeepAge  time.Duration
	KeepJobs int
}

// Server owns a folder, runs its tasks and fires its schedules until it is closed.
type Server struct{ *embedded.Instance }

// Serve creates the folder if there is none. It waits for short commands, and refuses to be the guest of any other.
func Serve(ctx context.Context, o *Opener, options ServerOptions) (*Server, error) {
	dir, err := o.FindDir(true)
	if err != nil {
		return nil, err
	}
	config, err := o.configure(ctx, dir, Needs{Worker: &options.Worker, KeepAge: options.KeepAge, KeepJobs: options.KeepJobs})
	if err != nil {
		return nil, err
	}
	config.FireSchedules = true
	config.Listen = options.Listen
	config.Token = options.Token
	config.HTTP = options.HTTP
	config.HTTPCert = options.HTTPCert
	config.HTTPKey = options.HTTPKey
	instance, err := embedded.Open(ctx, config)
	if err != nil {
		return nil, err
	}
	if !instance.IsOwner() {
		return nil, errors.Join(&client.Error{Kind: client.Refused, Msg: "another process is using " + dir + "; stop it first"}, instance.Close())
	}
	o.Notices.OnWorker(&Worker{instance: instance, options: options.Worker})
	return &Server{instance}, nil
}

// IsServed reports whether a running process has announced a coordinator for a state directory. It takes no lock.
func IsServed(dir string) bool { return embedded.IsServed(dir) }

// DialOwner connects to the process that has a state directory open. It starts nothing and changes nothing, and its
// client does not follow: it is for a look at a folder that may be damaged.
func DialOwner(ctx context.Context, dir string) (*client.Client, error) {
	return embedded.DialOwner(ctx, dir)
}

// IsServerFailure reports whether the coordinator or the worker of this process could not start or had to stop.
func IsServerFailure(err error) bool {
	_, isFailure := errors.AsType[*embedded.Error](err)
	return isFailure
}
