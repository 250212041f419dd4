// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// basePoolOf returns "" for an environment that launches nothing, and for a pool that was made natively.
func basePoolOf(pool *volleyv1.Pool) string { return pool.GetProvider().GetEc2().GetBasePool() }

// asksForInstances is false for Fargate and EKS.
func asksForInstances(s *environmentSettings) bool {
	return s.Type == "MANAGED" && s.EKSConfiguration == nil && (s.ComputeResources.Type == "EC2" || s.ComputeResources.Type == "SPOT")
}

// enableLaunching lets a new environment launch instances, if the operator has named a pool for that.
func enableLaunching(call *Call, pool *volleyv1.Pool, s *environmentSettings, pools []*volleyv1.PoolInfo) error {
	name := call.Settings.GetLaunchPool()
	if name == "" || !asksForInstances(s) {
		return nil
	}
	base := proto.CloneOf(findPool(pools, name).GetPool())
	if base.GetProvider().GetEc2() == nil {
		return clientError("managed compute environments launch with the settings of %s, which is no longer an EC2 pool: change `volley aws set --launch-pool`", name)
	}
	pool.Nodes, pool.Provider, pool.Scaling = nil, base.GetProvider(), cmp.Or(base.GetScaling(), &volleyv1.Scaling{})
	pool.Scaling.MinMachines, pool.Provider.GetEc2().BasePool = 0, name
	pool.Provider.Size = nil // maxvCpus must count whole instances
	applyComputeResources(pool, base.GetProvider().GetEc2(), s.ComputeResources)
	return nil
}

// updateLaunching adds to put what new computeResources mean for an environment that launches. No other begins to.
func updateLaunching(put *volleyv1.PutPoolRequest, s *environmentSettings, pools []*volleyv1.PoolInfo) error {
	old := findPool(pools, put.GetPool().GetName()).GetPool()
	if basePoolOf(old) == "" {
		return nil
	}
	if !asksForInstances(s) {
		return clientError("compute environment %s launches instances: computeResources.type must be EC2 or SPOT", old.GetName())
	}
	base := cmp.Or(findPool(pools, basePoolOf(old)).GetPool().GetProvider().GetEc2(), old.GetProvider().GetEc2())
	put.Pool.Provider, put.Pool.Scaling = proto.CloneOf(old.GetProvider()), cmp.Or(proto.CloneOf(old.GetScaling()), &volleyv1.Scaling{})
	if s.ComputeResources.ScalingPolicy != nil { // it may take its delay back
		put.Pool.Scaling.IdleMs = cmp.Or(findPool(pools, basePoolOf(old)).GetPool().GetScaling(), &volleyv1.Scaling{}).IdleMs
	}
	applyComputeResources(put.GetPool(), base, s.ComputeResources)
	put.UpdateFields = append(put.UpdateFields, "provider", "scaling")
	return nil
}

// applyComputeResources takes from base what r leaves out.
func applyComputeResources(pool *volleyv1.Pool, base *volleyv1.Ec2Provider, r *computeResources) {
	// Only CPUs count. The bound on machines lifts its default, and makes 0 mean none.
	pool.Scaling.MaxCpus, pool.Scaling.MaxMachines = uint32(*r.MaxvCpus), new(uint32(*r.MaxvCpus))
	pool.Scaling.MinCpus = uint32(*cmp.Or(r.MinvCpus, new(int32)))
	if minutes, err := strconv.ParseUint(string(r.ScalingPolicy["minScaleDownDelayMinutes"]), 10, 31); err == nil && minutes > 0 {
		pool.Scaling.IdleMs = new(int64(minutes) * time.Minute.Milliseconds())
	}
	ec2 := pool.GetProvider().GetEc2()
	ec2.InstanceTypes, ec2.Subnets, ec2.LaunchTemplate = base.GetInstanceTypes(), base.GetSubnets(), base.GetLaunchTemplate()
	ec2.Market = map[string]volleyv1.Market{"EC2": volleyv1.Market_MARKET_ON_DEMAND, "SPOT": volleyv1.Market_MARKET_SPOT}[r.Type]
	if len(r.InstanceTypes) > 0 {
		ec2.InstanceTypes = r.InstanceTypes
	}
	if len(r.Subnets) > 0 {
		ec2.Subnets = r.Subnets
	}
	if t := r.LaunchTemplate; t != nil {
		ec2.LaunchTemplate = strings.TrimSuffix(cmp.Or(t.known.ID, t.known.Name)+":"+t.known.Version, ":")
	}
	ec2.Tags = slices.DeleteFunc(slices.Clone(base.GetTags()), func(t *volleyv1.Label) bool { _, replaced := r.Tags[t.GetKey()]; return replaced })
	for _, key := range slices.Sorted(maps.Keys(r.Tags)) {
		ec2.Tags = append(ec2.Tags, &volleyv1.Label{Key: key, Value: r.Tags[key]})
	}
}
