// SPDX-License-Identifier: Apache-2.0

package ec2account

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/aws/awsquery"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	defaultFreeGiB     = 100
	maxFreeGiB         = 16_000
	coordinatorFreeGiB = 22
)

// Need is what a job asks of the account.
type Need struct {
	Architecture string   // x86_64, which is the default, or arm64
	GPU          bool     // the AMI needs NVIDIA's driver
	DiskGiB      int      // in addition to the size of the AMI; 0 for 100
	Subnets      []string // nil for those of the default VPC
	Coordinator  bool     // the coordinator runs on an instance too
	// CoordinatorDataGiB is room for the data that jobs send, on a new coordinator instance.
	CoordinatorDataGiB int
	// AMI is empty for the current Ubuntu. The coordinator instance gets it too, since an account may allow no other.
	AMI string
	// These are names or ARNs of instance profiles, or empty for Volley's own. IAM is not asked about them.
	WorkerProfile, CoordinatorProfile string
	// MultiNodeTypes are the instance types, if a job has several nodes.
	MultiNodeTypes []string
}

// Plan says where a job's instances will run, and what must be created for that.
type Plan struct {
	Missing []Resource
	// LaunchTemplate is named after its content and never changes, so jobs with different needs can run side by side.
	LaunchTemplate        string
	Architecture, ImageID string
	Subnets               []string
	SubnetsByZone         map[string][]string
	CoordinatorType       string
	// PlacementGroups are by zone, and EFATemplates by instance type. Apply takes out what the account refuses.
	PlacementGroups, EFATemplates map[string]string

	account             *Account
	group               securityGroup
	templates           []string // those that exist or are planned
	warnings            []*volleyv1.Finding
	worker, coordinator machineSpec
	steps               []func(context.Context) error // they create what is missing, in this order
}

func newPlan(ctx context.Context, a *Account, need Need) (*Plan, error) {
	for _, size := range []int{need.DiskGiB, need.CoordinatorDataGiB} {
		if size < 0 || size > maxFreeGiB {
			return nil, fmt.Errorf("a disk of %d GiB: want 1 to %d", size, maxFreeGiB)
		}
	}
	p := &Plan{account: a, Architecture: cmp.Or(need.Architecture, "x86_64"), SubnetsByZone: map[string][]string{}}
	p.CoordinatorType = map[string]string{"x86_64": "t3.small", "arm64": "t4g.small"}[p.Architecture]
	p.PlacementGroups = map[string]string{}
	p.EFATemplates = map[string]string{}
	ami, err := p.chooseImage(ctx, need.AMI, need.GPU)
	if err != nil {
		return nil, err
	}
	p.ImageID = ami.ID
	p.worker = machineSpec{name: a.workerName(), givenProfile: need.WorkerProfile, image: ami, freeGiB: cmp.Or(need.DiskGiB, defaultFreeGiB), onShutdown: "terminate"}
	subnets, err := readSubnets(ctx, a, need.Subnets)
	if err != nil {
		return nil, err
	}
	for _, s := range subnets {
		p.Subnets, p.SubnetsByZone[s.Zone] = append(p.Subnets, s.ID), append(p.SubnetsByZone[s.Zone], s.ID)
	}
	if len(need.Subnets) > 0 {
		p.planAddresses(ctx, subnets)
	}
	// All parts are read, so that the user hears of several missing permissions at once.
	err = errors.Join(
		p.planRole(ctx, p.worker, "lets workers use the bucket, and nothing else", encodePolicy(bucketAccess(a))),
		p.planBucket(ctx),
		p.planGroupAndTemplate(ctx, subnets[0].VPC),
	)
	if err == nil && need.Coordinator {
		err = p.planCoordinator(ctx, need, subnets[0].VPC)
	}
	if err != nil {
		return nil, err
	}
	if len(need.MultiNodeTypes) > 0 {
		fastNetworkPlanner{p}.planForTypes(ctx, need.MultiNodeTypes)
	}
	return p, nil
}

func (p *Plan) addWarning(f *volleyv1.Finding) { p.warnings = append(p.warnings, f) }

// TakeWarnings returns those that planning or Apply has added since the last call.
func (p *Plan) TakeWarnings() []*volleyv1.Finding {
	taken := p.warnings
	p.warnings = nil
	return taken
}

func (p *Plan) chooseImage(ctx context.Context, given string, withDriver bool) (image, error) {
	if given != "" {
		return readGivenImage(ctx, p.account, given)
	}
	return findImage(ctx, p.account, p.Architecture, withDriver)
}

// planAddresses asks for no public ones in private subnets: they would not answer, and many accounts forbid them.
func (p *Plan) planAddresses(ctx context.Context, subnets []subnet) {
	switch private, err := findPrivateSubnets(ctx, p.account, subnets); {
	case err != nil:
		p.addWarning(finding.InstancesMaybeUnreachable.New("", fmt.Sprintf("the subnets are taken to be public: %v", err)))
	case len(private) == len(subnets):
		p.worker.isPrivate = true
		p.addWarning(finding.InstancesMaybeUnreachable.New("", "the subnets are private, so this machine needs a VPN or a ProxyJump to reach the instances, and they need a route to S3"))
	case len(private) > 0:
		p.addWarning(finding.InstancesMaybeUnreachable.NewWithRemedy(private[0], fmt.Sprintf("the public addresses of instances in %s will not answer", strings.Join(private, ", ")),
			"give only public or only private subnets"))
	}
}

func (p *Plan) addMissing(kind, name, note string, steps ...func(context.Context) error) {
	p.Missing, p.steps = append(p.Missing, Resource{Kind: kind, Name: name, Note: note}), append(p.steps, steps...)
}

func (p *Plan) planRole(ctx context.Context, m machineSpec, note, policy string) error {
	if m.givenProfile != "" {
		return nil
	}
	ready, err := isRoleReady(ctx, p.account, m.name)
	if !ready {
		p.addMissing("role", m.name, note, func(ctx context.Context) error { return adviseOnProfile(createRole(ctx, p.account, m.name, policy)) })
	}
	return adviseOnProfile(err)
}

func (p *Plan) planBucket(ctx context.Context) error {
	b, err := readBucket(ctx, p.account)
	if err == nil && !b.isReady() {
		note := "private, for checkpoints and outputs; S3 bills what it holds"
		if p.worker.givenProfile != "" {
			note += "; your instance profile must allow its use"
		}
		p.addMissing("bucket", p.account.Bucket, note, b.createPrivate)
	}
	return err
}

func (p *Plan) planGroupAndTemplate(ctx context.Context, vpc string) error {
	a := p.account
	templates, err := listTemplates(ctx, a)
	if err != nil {
		return err
	}
	p.group, err = findGroup(ctx, a, a.Name+"-"+vpc)
	if err != nil {
		return err
	}
	if p.group.ID == "" { // if somebody has deleted the group, its templates have an id that is gone
		for _, name := range templates {
			if strings.HasPrefix(name, p.group.Name+"-") {
				p.steps = append(p.steps, func(ctx context.Context) error { return deleteTemplate(ctx, a, name) })
			}
		}
		templates = nil
	}
	if len(p.group.Rules) == 0 { // rules that the user has narrowed stay as they are
		p.addMissing("security group", p.group.Name, "lets in SSH from any address, with Volley's keys only", func(ctx context.Context) (err error) {
			p.group, err = createGroup(ctx, a, p.group.Name, vpc)
			return err
		})
	}
	p.LaunchTemplate = p.worker.nameTemplate(a, p.group)
	p.templates = templates
	if !slices.Contains(templates, p.LaunchTemplate) {
		note := fmt.Sprintf("%s (%s), disk of %d GiB", p.worker.image.title, p.ImageID, p.worker.diskGiB())
		p.addMissing("launch template", p.LaunchTemplate, note, func(ctx context.Context) error {
			return createTemplate(ctx, a, p.LaunchTemplate, p.worker.encodeForm(a, p.group.ID))
		})
	}
	return nil
}

func (p *Plan) planCoordinator(ctx context.Context, need Need, vpc string) error {
	a := p.account
	ami, err := p.chooseImage(ctx, need.AMI, false)
	if err != nil {
		return err
	}
	p.coordinator = machineSpec{
		name: a.coordinatorName(), givenProfile: cmp.Or(need.CoordinatorProfile, need.WorkerProfile), isPrivate: p.worker.isPrivate,
		image: ami, freeGiB: coordinatorFreeGiB + need.CoordinatorDataGiB, onShutdown: "stop",
	}
	if err := p.planRole(ctx, p.coordinator, "lets the coordinator use the bucket, and start and end workers", coordinatorPolicy(a)); err != nil {
		return err
	}
	found, err := a.FindCoordinator(ctx)
	if found.ID == "" {
		p.addMissing("instance", a.coordinatorName(), fmt.Sprintf("%s that stops when idle; its disk of %d GiB is billed until it is removed", p.CoordinatorType, p.coordinator.diskGiB()))
	} else {
		p.planExistingCoordinator(found, vpc)
	}
	return err
}

// planExistingCoordinator adds the tags that it lacks, and warns of what cannot be changed.
func (p *Plan) planExistingCoordinator(found Instance, vpc string) {
	const advice = "for a new one, fetch your results and run `volley ec2 remove --delete-data`, or set " + userVariable + " to another name"
	a := p.account
	if found.VPC != "" && found.VPC != vpc {
		p.addWarning(finding.CoordinatorInstanceOutdated.NewWithRemedy(found.ID, fmt.Sprintf("the coordinator instance is in %s, and reaches workers in %s only if the two are connected", found.VPC, vpc), advice))
	}
	wanted := cmp.Or(p.coordinator.givenProfile, p.coordinator.name)
	if found.ProfileARN != "" && path.Base(found.ProfileARN) != path.Base(wanted) {
		p.addWarning(finding.CoordinatorInstanceOutdated.NewWithRemedy(found.ID, fmt.Sprintf("the coordinator instance keeps its profile %s, which needs iam:PassRole for the workers' role", path.Base(found.ProfileARN)), advice))
	}
	if !slices.ContainsFunc(a.Tags, func(t Tag) bool { return !slices.Contains(found.Tags, t) }) {
		return
	}
	p.steps = append(p.steps, func(ctx context.Context) error {
		form := awsquery.WithList(setTags(url.Values{}, "Tag", a.Tags), "ResourceId", append([]string{found.ID}, found.Volumes...)...)
		if err := a.changeResource(ctx, awsquery.EC2, "CreateTags", form); err != nil {
			p.addWarning(finding.CoordinatorInstanceOutdated.New(found.ID, fmt.Sprintf("the coordinator instance %s keeps its earlier tags: %v", found.ID, err)))
		}
		return ctx.Err()
	})
}

// ProbeData finds out whether workers can read an s3:// URL, which may be a pattern. It changes nothing.
func (p *Plan) ProbeData(ctx context.Context, pattern string) DataAccess {
	access := probeBucket(ctx, p.account, pattern)
	if access != DataDenied {
		return access
	}
	if p.worker.givenProfile == "" && hasOnlyOwnBucket(ctx, p.account) {
		return DataDenied
	}
	return DataUncertain
}

// DescribeWorkerRole is for messages.
func (p *Plan) DescribeWorkerRole() string {
	if p.worker.givenProfile != "" {
		return "the instance profile " + p.worker.givenProfile
	}
	return "the role " + p.worker.name
}

// String lists what is missing, in whole lines. It is empty if nothing is.
func (p *Plan) String() string {
	if len(p.Missing) == 0 {
		return ""
	}
	return formatResources(fmt.Sprintf("To create in AWS account %s, %s (`volley ec2 remove` removes it all):", p.account.ID, p.account.Region), p.Missing)
}

// Apply creates what is missing, except the coordinator instance. It returns when the launch template can be used.
func (p *Plan) Apply(ctx context.Context) error {
	for _, step := range p.steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	_, err := runInstance(ctx, p.account, p.worker, url.Values{
		"DryRun": {"true"}, "LaunchTemplate.LaunchTemplateName": {p.LaunchTemplate}, "InstanceType": {p.CoordinatorType},
		"NetworkInterface.1.DeviceIndex": {"0"}, "NetworkInterface.1.SubnetId": {p.Subnets[0]},
	})
	if awsquery.MissingPermission(err) == "iam:PassRole" && p.coordinator.name == "" { // a coordinator instance launches with its own rights
		return fmt.Errorf("an administrator must let you pass on %s: %w", p.DescribeWorkerRole(), err)
	}
	// Otherwise the dry run is only for waiting. A refusal may be about its instance type, and the pool tries the real launch.
	if _, refused := errors.AsType[*awsquery.Error](err); refused && !errors.Is(err, errUnsettled) {
		return nil
	}
	return err
}

// LaunchCoordinator starts a new coordinator instance after Apply, and waits until it runs. The plan must have
// Need.Coordinator. If two commands do so at once, the later one terminates its instance and fails.
func (p *Plan) LaunchCoordinator(ctx context.Context, userData string) (first Instance, err error) {
	a := p.account
	form := p.coordinator.encodeForm(a, p.group.ID)
	form.Set("InstanceType", p.CoordinatorType)
	form.Set("UserData", base64.StdEncoding.EncodeToString([]byte(userData)))
	setTags(form, "TagSpecification.1.Tag", append(a.listEC2Tags(p.coordinator.name), Tag{coordinatorTag, "true"}))
	var id string
	for _, subnet := range p.Subnets {
		form.Set("NetworkInterface.1.SubnetId", subnet)
		form.Set("ClientToken", rand.Text())
		id, err = runInstance(ctx, a, p.coordinator, form)
		if !awsquery.HasCode(err, "Unsupported", "InsufficientInstanceCapacity", "InsufficientFreeAddressesInSubnet") {
			break
		}
	}
	if err == nil {
		err = waitUntilRunning(ctx, a, id)
	}
	if err == nil {
		first, err = a.WakeCoordinator(ctx)
	}
	if err != nil || first.ID == id {
		return first, err
	}
	err = a.changeResource(ctx, awsquery.EC2, "TerminateInstances", url.Values{"InstanceId.1": {id}})
	return Instance{}, errors.Join(fmt.Errorf("another command has started the coordinator instance %s: try again", first.ID), err)
}
