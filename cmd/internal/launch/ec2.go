// SPDX-License-Identifier: Apache-2.0

package launch

import (
	"context"
	"fmt"
	"slices"

	"github.com/volley-batch/volley/cmd/internal/detached"
	"github.com/volley-batch/volley/cmd/internal/ec2setup"
	"github.com/volley-batch/volley/cmd/internal/folder"
	"github.com/volley-batch/volley/cmd/internal/pools"
	"github.com/volley-batch/volley/cmd/internal/submit"
	"github.com/volley-batch/volley/internal/aws/ec2account"
	"github.com/volley-batch/volley/internal/job/jobfile"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// chooseEC2Coordinator is chooseHosts for a target that needs setUpEC2, which completes the result. A run uses the
// coordinator instance only if the folder is there already.
func chooseEC2Coordinator(o *folder.Opener, r Request, target *volleyv1.Pool) (*detached.Pool, error) {
	if to, err := o.FindCluster(); err != nil {
		return nil, err
	} else if to.Addr != "" {
		return nil, usagef("with a coordinator elsewhere, --on takes the name of one of its pools: see `volley pool create`; with --dir .volley the machines are started from here")
	}
	if r.Worker != nil && !o.IsOnEC2() {
		return nil, nil //nolint:nilnil // the coordinator runs here
	}
	renameAsRemote(target)
	return &detached.Pool{}, nil
}

// setUpEC2 does nothing unless the jobs are for `--on ec2` without a launch template. It completes their pool and hosts,
// which may be nil, has the price confirmed, and creates what the account lacks.
func setUpEC2(ctx context.Context, observer Observer, r Request, hosts *detached.Pool, jobs []*submit.Job) error {
	target := jobs[0].Target()
	if !ec2setup.IsNeededFor(target) {
		return nil
	}
	account, err := ec2account.Open(ctx, target.GetProvider().GetEc2().GetRegion())
	if err != nil {
		return fmt.Errorf("--on ec2: %w", err)
	}
	hasOwnBinary := target.GetProvider().GetBinary() != ""
	var loaded []*jobfile.Loaded
	for _, j := range jobs {
		loaded = append(loaded, j.Loaded)
	}
	setup, err := ec2setup.Prepare(ctx, account, target, loaded, hosts != nil)
	if err != nil {
		return fmt.Errorf("--on ec2: %w", err)
	}
	for _, j := range jobs {
		j.Target().Name = setup.Pool.GetName()
		j.Target().Provider = setup.Pool.GetProvider()
		j.PlaceInPool(setup.Pool.GetName())
		for _, part := range append([]*jobfile.Loaded{j.Loaded}, j.Steps...) {
			j.AddWarningsOf(part, setup.JobWarnings[part.Spec]...)
		}
	}
	observer.OnWarnings(slices.Concat(setup.Warnings, findingsOf(jobs))...)
	if err := submit.RefuseErrors(findingsOf(jobs)); err != nil {
		return err
	}
	hasAgreed := r.Yes || pools.SaysYes(r.On)
	if err := observer.ConfirmEC2(ctx, setup, !hasAgreed && !r.Source.DryRun); err != nil || r.Source.DryRun {
		return err
	}
	warnings, err := setup.Apply(ctx)
	observer.OnWarnings(warnings...)
	if err != nil || hosts == nil {
		return err
	}
	*hosts = detached.Pool{Name: setup.Pool.GetName(), Hosts: []string{account.Name}, EC2Region: account.Region}
	if hasOwnBinary { // otherwise each later command brings its own version
		hosts.Binary = setup.Program
	}
	return detached.EnsureInstance(ctx, account, setup.Plan)
}
