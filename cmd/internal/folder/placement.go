// SPDX-License-Identifier: Apache-2.0

package folder

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/detached"
	"github.com/volley-batch/volley/embedded"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Placement is what a command needs of the coordinator of .volley, which may have moved to a host. With the zero
// value, the coordinator stays where it is.
type Placement struct {
	// Hosts, unless nil, are to run a job without this machine.
	Hosts *detached.Pool
	// IsLocal says that this machine runs the job. If the coordinator cannot come back now, the local worker joins it.
	IsLocal bool
	// StartsMachines says that the coordinator must be here, for a pool or a schedule.
	StartsMachines bool
}

// PlacementFor returns what a job needs. hosts may be nil.
func PlacementFor(spec *volleyv1.JobSpec, hosts *detached.Pool) Placement {
	return Placement{Hosts: hosts, IsLocal: hosts == nil, StartsMachines: hosts == nil && detached.PoolOfJob(spec) != ""}
}

// wantsToLeave reports whether the coordinator should not stay on a host.
func (p Placement) wantsToLeave(host string) bool {
	if p.Hosts != nil {
		return p.Hosts.Hosts[0] != host
	}
	return p.IsLocal
}

// canUseOtherHost reports whether a coordinator will do that stays on its host for other jobs.
func (p Placement) canUseOtherHost() bool {
	if p.Hosts != nil {
		return !p.Hosts.IsLoginNode && p.Hosts.EC2Region == ""
	}
	return !p.StartsMachines
}

// isPlaced reports whether the coordinator can stay where it is for a stored job. hosts is nil for a job of this machine.
func isPlaced(where Location, hosts *detached.Pool, runsAgain bool) bool {
	if hosts == nil {
		return where.IsLocal
	}
	// For a job that has ended, the other hosts must be invited anew.
	return where.Host != "" && !runsAgain
}

// placeCoordinator moves the coordinator of a state directory as needed. The link is nil if it is here.
func placeCoordinator(ctx context.Context, o *Opener, dir string, p Placement) (*detached.Link, error) {
	if p.Hosts == nil && !isBeingMoved(dir) && !embedded.HasMoved(dir) {
		return nil, nil //nolint:nilnil // see above
	}
	hosts := o.Hosts(dir)
	unlock, err := hosts.Lock(ctx)
	if err != nil {
		return nil, err
	}
	defer unlock()
	if p.wantsToLeave(hosts.Host()) {
		err := hosts.Recall(ctx)
		mayStay := errors.Is(err, detached.ErrBusy) && p.canUseOtherHost()
		if err != nil && !mayStay {
			return nil, err
		}
	}
	if p.Hosts != nil && !embedded.HasMoved(dir) {
		defer claimByte(dir, movingByte)() // an owner such as `volley top` gives the folder up, and others wait
		if err := settleLocalJobs(ctx, o); err != nil {
			return nil, err
		}
		if err := hosts.MoveTo(ctx, *p.Hosts); err != nil {
			return nil, err
		}
	}
	if !embedded.HasMoved(dir) {
		return nil, nil //nolint:nilnil // see above
	}
	link, err := hosts.Connect(ctx, p.Hosts, p != Placement{})
	if errors.Is(err, detached.ErrHostsApart) {
		_ = hosts.Recall(ctx) // for `volley run --on`; otherwise the state stays usable there
	}
	return link, err
}

// settleLocalJobs refuses a move that would cut running tasks off, and ends the machines that a killed run has left.
func settleLocalJobs(ctx context.Context, o *Opener) error {
	return o.With(ctx, Needs{}, func(s *Session) error {
		for j, err := range s.List(ctx, &volleyv1.ListJobsRequest{States: UnfinishedStates}) {
			if err != nil {
				return err
			}
			if HasActiveTasks(j) && !j.GetTerminated() {
				return &client.Error{Kind: client.Refused, Msg: detached.UnfinishedJobError(j.GetId()).Error()}
			}
		}
		return s.AwaitEndOfMachines(ctx)
	})
}

// Recall brings the coordinator of a state directory back from its host. While it is needed there, the error wraps
// detached.ErrBusy. With abandon the host is not asked, and wasAbandoned says whether the state was there.
func Recall(ctx context.Context, hosts detached.Folder, abandon bool) (wasAbandoned bool, _ error) {
	unlock, err := hosts.Lock(ctx)
	if err != nil {
		return false, err
	}
	defer unlock()
	if abandon && embedded.HasMoved(hosts.Dir) {
		return true, hosts.Abandon(ctx)
	}
	return false, hosts.Recall(ctx)
}

// Attach is detached.Attach for the folder of a command. If that fails, it leaves no new state directory.
func Attach(ctx context.Context, o *Opener, via detached.Pool, state string) (detached.Attached, error) {
	dir, err := o.FindDir(true)
	if err != nil {
		return detached.Attached{}, err
	}
	_, missing := os.Lstat(dir)
	done, err := attachUnderLock(ctx, o, dir, via, state)
	if err == nil {
		return done, o.With(ctx, Needs{}, func(*Session) error { return nil }) // it completes the directory
	}
	if errors.Is(missing, os.ErrNotExist) && !hasCoordinatorFiles(dir) {
		_ = os.RemoveAll(dir)
	}
	return done, err
}

func attachUnderLock(ctx context.Context, o *Opener, dir string, via detached.Pool, state string) (detached.Attached, error) {
	hosts := o.Hosts(dir)
	unlock, err := hosts.Lock(ctx)
	if err != nil {
		return detached.Attached{}, err
	}
	defer unlock()
	// Unlike a move, it does not ask other commands to follow: their numbers would mean other jobs.
	if hasCoordinatorFiles(dir) && !embedded.HasMoved(dir) {
		if err := settleLocalJobs(ctx, o); err != nil {
			return detached.Attached{}, err
		}
	}
	return detached.Attach(ctx, hosts, via, state)
}

func hasCoordinatorFiles(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, "coordinator"))
	return err == nil
}
