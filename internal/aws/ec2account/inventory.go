// SPDX-License-Identifier: Apache-2.0

package ec2account

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/aws/awsquery"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Inventory is all that Volley has created for a user in one region.
type Inventory struct {
	Account   *Account
	Resources []Resource

	instances       []Instance
	templates       []string
	placementGroups []string
	groups          []securityGroup
	bucket          *bucket
	bucketContent   string // empty if it has no object
	rolePaths       map[string]string
}

// ReadInventories returns the inventories that are not empty: that of one region, or of all if region is empty.
// warn hears of what could not be looked for.
func ReadInventories(ctx context.Context, region string, warn func(...*volleyv1.Finding)) (inventories []*Inventory, err error) {
	home, err := Open(ctx, region)
	if errors.Is(err, errNoRegion) {
		home, err = Open(ctx, "us-east-1")
	}
	if err != nil {
		return nil, err
	}
	rolePaths, err := listRoles(ctx, home)
	if awsquery.MissingPermission(err) != "" {
		warn(finding.CheckIncomplete.New("roles", "roles are left out: "+err.Error()))
	} else if err != nil {
		return nil, err
	}
	var regions []string
	if region == "" {
		if regions, err = listBucketRegions(ctx, home); err != nil {
			warn(finding.CheckIncomplete.New("regions", "give --region for any other region in which you have used --instance-profile: "+err.Error()))
		}
	}
	regions = append(regions, home.Region)
	for name, rolePath := range rolePaths {
		if other := path.Base(rolePath); region == "" && strings.HasPrefix(name, home.nameInRegion(other)) {
			regions = append(regions, other)
		}
	}
	slices.Sort(regions)
	for _, region := range slices.Compact(regions) {
		v, err := readInventory(ctx, region, rolePaths, warn)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", region, err)
		}
		if len(v.Resources) > 0 {
			inventories = append(inventories, v)
		}
	}
	return inventories, nil
}

func readInventory(ctx context.Context, region string, rolePaths map[string]string, warn func(...*volleyv1.Finding)) (*Inventory, error) {
	a, err := Open(ctx, region)
	if err != nil {
		return nil, err
	}
	v := &Inventory{Account: a, rolePaths: rolePaths}
	var errs [4]error
	v.instances, errs[0] = listInstances(ctx, a)
	v.templates, errs[1] = listTemplates(ctx, a)
	v.groups, errs[2] = listGroups(ctx, a)
	v.bucket, errs[3] = readBucket(ctx, a)
	if err := errors.Join(errs[:]...); err != nil {
		return nil, err
	}
	placementGroups, listErr := listPlacementGroups(ctx, a)
	if listErr != nil {
		warn(finding.CheckIncomplete.New("placement groups", "placement groups, which cost nothing, are left out: "+listErr.Error()))
	}
	v.placementGroups = placementGroups
	if v.bucket.exists {
		v.bucketContent, err = v.bucket.describeContent(ctx)
	}
	v.Resources = v.listResources()
	return v, err
}

func (v *Inventory) listResources() (all []Resource) {
	for _, i := range v.instances {
		r := Resource{Kind: "instance", Name: i.ID, Note: i.Type + ", " + i.State, HasData: i.isCoordinator()}
		if r.HasData {
			r.Note += ", the coordinator with its jobs and results"
		}
		all = append(all, r)
	}
	if v.bucket.exists {
		all = append(all, Resource{Kind: "bucket", Name: v.Account.Bucket, Note: v.bucketContent, HasData: v.bucketContent != ""})
	}
	for _, name := range v.templates {
		all = append(all, Resource{Kind: "launch template", Name: name})
	}
	for _, group := range v.groups {
		all = append(all, Resource{Kind: "security group", Name: group.Name})
	}
	for _, name := range v.placementGroups {
		all = append(all, Resource{Kind: "placement group", Name: name})
	}
	for _, name := range []string{v.Account.coordinatorName(), v.Account.workerName()} {
		if v.rolePaths[name] != "" {
			all = append(all, Resource{Kind: "role", Name: name})
		}
	}
	return all
}

// String lists the resources, in whole lines.
func (v *Inventory) String() string {
	return formatResources(fmt.Sprintf("Created for %s in AWS account %s, %s:", v.Account.User, v.Account.ID, v.Account.Region), v.Resources)
}

// HasData reports whether one of the resources has.
func (v *Inventory) HasData() bool {
	return slices.ContainsFunc(v.Resources, func(r Resource) bool { return r.HasData })
}

// Remove ends all instances, waits for that, and deletes the resources. It goes on after an error where it can.
// Without deleteData, a bucket with objects stays with its role, and a coordinator instance is stopped and keeps all it uses.
func (v *Inventory) Remove(ctx context.Context, deleteData bool) error {
	a := v.Account
	if !deleteData && slices.ContainsFunc(v.instances, Instance.isCoordinator) {
		return endInstances(ctx, a, false)
	}
	var failures error
	for _, name := range v.templates { // first, so that a running job cannot replace its instances
		failures = errors.Join(failures, deleteTemplate(ctx, a, name))
	}
	if err := endInstances(ctx, a, deleteData); err != nil {
		return errors.Join(failures, err)
	}
	for _, group := range v.groups {
		failures = errors.Join(failures, deleteGroup(ctx, a, group.ID))
	}
	for _, name := range v.placementGroups {
		failures = errors.Join(failures, deletePlacementGroup(ctx, a, name))
	}
	failures = errors.Join(failures, v.deleteListedRole(ctx, a.coordinatorName()))
	if !deleteData && v.bucketContent != "" {
		return failures
	}
	if failures != nil && v.rolePaths[a.workerName()] == "" {
		return failures // only the bucket leads the next attempt to this region
	}
	if v.bucket.exists {
		failures = errors.Join(failures, v.bucket.deleteBucket(ctx, deleteData))
	}
	if failures != nil {
		return failures // the workers' role stays, so that the next attempt finds this region
	}
	return v.deleteListedRole(ctx, a.workerName())
}

// deleteListedRole does not call IAM for a user who has no role of Volley's.
func (v *Inventory) deleteListedRole(ctx context.Context, name string) error {
	if v.rolePaths[name] == "" {
		return nil
	}
	return deleteRole(ctx, v.Account, name)
}
