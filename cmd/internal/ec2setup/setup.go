// SPDX-License-Identifier: Apache-2.0

package ec2setup

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator"
	"github.com/volley-batch/volley/embedded"
	"github.com/volley-batch/volley/internal/aws/ec2account"
	"github.com/volley-batch/volley/internal/aws/ec2login"
	"github.com/volley-batch/volley/internal/cluster/spending"
	"github.com/volley-batch/volley/internal/job/builtin"
	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/internal/sys/crossprogram"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// baseDiskGiB holds CUDA's libraries, a model and its checkpoints.
	baseDiskGiB = 100
	// dataStepGiB rounds the room for data, so that a growing data set seldom needs a new template.
	dataStepGiB = 20
)

// IsNeededFor reports whether a pool is on EC2 and lacks a launch template. pool may be nil.
func IsNeededFor(pool *volleyv1.Pool) bool {
	ec2 := pool.GetProvider().GetEc2()
	return ec2 != nil && ec2.GetLaunchTemplate() == ""
}

// Setup is how some jobs would run.
type Setup struct {
	Pool *volleyv1.Pool
	Plan *ec2account.Plan
	// Program is the file on this machine that the instances get.
	Program string
	// Warnings are about the account and the pool, and JobWarnings about each job or step that has tasks.
	Warnings    []*volleyv1.Finding
	JobWarnings map[*volleyv1.JobSpec][]*volleyv1.Finding

	offers []*volleyv1.Offer // the cheapest first
	notes  []string
	ledger *spending.Ledger
}

// Prepare leaves target as it is. With isDetached the coordinator is to run on an instance too.
func Prepare(ctx context.Context, account *ec2account.Account, target *volleyv1.Pool, jobs []*jobfile.Loaded, isDetached bool) (_ *Setup, err error) {
	if err := ec2login.CheckOpenSSH(); err != nil {
		return nil, err
	}
	s := &Setup{Pool: proto.CloneOf(target), ledger: account.OpenLedger()}
	settings, ec2 := s.Pool.GetProvider(), s.Pool.GetProvider().GetEc2()
	// No template has the bare name. The real one depends on the types.
	settings.Binary, ec2.Region, ec2.LaunchTemplate = "", account.Region, account.Name
	ec2.Managed = &volleyv1.Ec2Managed{Store: account.StoreURL(), CoordinatorInVpc: isDetached}
	if ec2.GetAmi() != "" {
		ec2.Managed.Architecture, err = account.ReadArchitecture(ctx, ec2.GetAmi())
		if err != nil {
			return nil, err
		}
	}
	specs, dataBytes := listWork(jobs)
	if s.offers, err = coordinator.CompleteEC2Types(ctx, settings, specs); err != nil {
		return nil, err
	}
	if err := checkBudget(s.Pool.GetScaling(), s.offers, specs); err != nil {
		return nil, err
	}
	if err := s.checkSpending(ctx, specs); err != nil {
		return nil, err
	}
	if err := s.findProgram(target.GetProvider().GetBinary()); err != nil {
		return nil, err
	}
	if err := s.checkQuota(ctx, account); err != nil {
		return nil, err
	}
	s.Warnings = finding.Append(s.Warnings, checkMarkets(ec2, s.offers))
	dataGiB := int(2*dataBytes>>30) / dataStepGiB * dataStepGiB // as chunks, and as files
	givenGiB := int((settings.GetDiskBytes() + 1<<30 - 1) >> 30)
	account.Tags = nil
	for _, tag := range ec2.GetTags() {
		account.Tags = append(account.Tags, ec2account.Tag{Key: tag.GetKey(), Value: tag.GetValue()})
	}
	s.Plan, err = account.Plan(ctx, ec2account.Need{
		Architecture: ec2.Managed.Architecture, GPU: slices.ContainsFunc(s.offers, func(o *volleyv1.Offer) bool { return o.GetSize().GetGpu() > 0 }),
		DiskGiB: cmp.Or(givenGiB, baseDiskGiB+dataGiB), Subnets: ec2.GetSubnets(), Coordinator: isDetached, CoordinatorDataGiB: cmp.Or(givenGiB, dataGiB),
		AMI: ec2.GetAmi(), WorkerProfile: ec2.GetInstanceProfile(), CoordinatorProfile: ec2.GetCoordinatorProfile(), MultiNodeTypes: listMultiNodeTypes(s.offers, specs),
	})
	if err != nil {
		return nil, err
	}
	s.JobWarnings, err = checkJobs(ctx, s.Plan, settings, specs)
	if err != nil {
		return nil, err
	}
	s.Warnings = append(s.Warnings, s.Plan.TakeWarnings()...)
	s.copyPlanToPool()
	prefix := builtin.RemotePoolPrefix
	if !isDetached { // otherwise the coordinator is that program
		prefix, settings.Binary = embedded.RunPoolPrefix, s.Program
	}
	encoded, err := proto.MarshalOptions{Deterministic: true}.Marshal(s.Pool)
	s.Pool.Name = fmt.Sprintf("%sec2-%.3x", prefix, sha256.Sum256(encoded))
	return s, err
}

// Apply creates what the account lacks, and takes out of the pool's provider what the account refuses and jobs can do
// without. It returns a warning of each such thing.
func (s *Setup) Apply(ctx context.Context) (warnings []*volleyv1.Finding, _ error) {
	if err := s.Plan.Apply(ctx); err != nil {
		return nil, err
	}
	s.copyPlanToPool()
	warnings = s.Plan.TakeWarnings()
	if s.Pool.GetProvider().GetEc2().GetManaged().GetCoordinatorInVpc() { // it sees only the bucket's copy
		if _, err := s.ledger.Share(ctx, nil); err != nil && s.hasBudget() {
			return nil, refuseUnknownSpending(err)
		}
	}
	return warnings, nil
}

func (s *Setup) copyPlanToPool() {
	ec2 := s.Pool.GetProvider().GetEc2()
	ec2.LaunchTemplate = s.Plan.LaunchTemplate
	ec2.Managed.PlacementGroups = toSortedLabels(s.Plan.PlacementGroups)
	ec2.Managed.EfaTemplates = toSortedLabels(s.Plan.EFATemplates)
}

func toSortedLabels(values map[string]string) (labels []*volleyv1.Label) {
	for _, key := range slices.Sorted(maps.Keys(values)) {
		labels = append(labels, &volleyv1.Label{Key: key, Value: values[key]})
	}
	return labels
}

// listMultiNodeTypes returns none unless a job may have several nodes.
func listMultiNodeTypes(offers []*volleyv1.Offer, specs []*volleyv1.JobSpec) (types []string) {
	if !slices.ContainsFunc(specs, func(spec *volleyv1.JobSpec) bool { return spec.GetMultiNode().GetNodes() > 1 }) {
		return nil
	}
	for _, offer := range offers {
		types = append(types, offer.GetInstanceType())
	}
	slices.Sort(types)
	return slices.Compact(types)
}

func (s *Setup) hasBudget() bool {
	scaling := s.Pool.GetScaling()
	return scaling != nil && scaling.BudgetPerDay != nil
}

// checkSpending refuses a budget that cannot be kept. One that is spent is no error, since a job waits until it has room.
func (s *Setup) checkSpending(ctx context.Context, specs []*volleyv1.JobSpec) error {
	if !s.hasBudget() {
		return nil
	}
	records, err := s.ledger.Read(ctx)
	if err != nil {
		return refuseUnknownSpending(err)
	}
	spent := records.CostLastDay(time.Now())
	if spent > 0 {
		s.notes = append(s.notes, fmt.Sprintf("your runs of the last 24 hours have spent $%s of that budget", render.Money(spent)))
	}
	s.Warnings = finding.Append(s.Warnings, checkRestOfBudget(s.Pool.GetScaling().GetBudgetPerDay()-spent, s.offers, specs))
	return nil
}

func checkRestOfBudget(dollars float64, offers []*volleyv1.Offer, specs []*volleyv1.JobSpec) *volleyv1.Finding {
	if checkBudget(&volleyv1.Scaling{BudgetPerDay: &dollars}, offers, specs) != nil {
		return finding.DailyBudgetSpent.New("", "the rest of the budget pays for no instance, so the job will wait")
	}
	return nil
}

func refuseUnknownSpending(cause error) error {
	return fmt.Errorf("--budget cannot be kept, because what your other runs have spent is not known: %w; mend that, or leave out --budget", cause)
}

// listWork returns the jobs and steps that have tasks, and the most data that one of them names.
func listWork(jobs []*jobfile.Loaded) (specs []*volleyv1.JobSpec, dataBytes int64) {
	for _, job := range jobs {
		ofSteps, stepBytes := listWork(job.Steps)
		specs = append(specs, ofSteps...)
		if job.Spec.GetFlow() == nil {
			specs = append(specs, job.Spec)
		}
		var inputBytes, watchedBytes int64 // they overlap
		for _, input := range job.Spec.GetInputs() {
			inputBytes += input.GetSize()
		}
		for _, path := range job.Watched {
			watchedBytes += path.Bytes
		}
		dataBytes = max(dataBytes, stepBytes, inputBytes, watchedBytes)
	}
	return specs, dataBytes
}

// findProgram fails now for what would fail on a paid instance. given is --binary, or empty.
func (s *Setup) findProgram(given string) (err error) {
	platform := crossprogram.ParsePlatform("Linux " + s.Pool.GetProvider().GetEc2().GetManaged().GetArchitecture())
	if given == "" {
		if given, err = crossprogram.FindFor(platform); err != nil {
			return fmt.Errorf("%w, or give it with --binary", err)
		}
	}
	build, err := crossprogram.ReadBuild(given)
	switch {
	case err != nil:
		return fmt.Errorf("without --launch-template, --binary is a volley for %s on this machine: %w", platform, err)
	case build.Platform != platform:
		return fmt.Errorf("%s is for %s, and the instances need a volley for %s", given, build.Platform, platform)
	}
	s.Program, err = filepath.Abs(given)
	return err
}

// checkQuota asks for the smallest type, among those with GPUs if there are any: that quota is often 0.
func (s *Setup) checkQuota(ctx context.Context, account *ec2account.Account) error {
	smallest := slices.MinFunc(s.offers, func(a, b *volleyv1.Offer) int {
		return cmp.Or(cmp.Compare(min(b.GetSize().GetGpu(), 1), min(a.GetSize().GetGpu(), 1)), cmp.Compare(a.GetSize().GetCpuMilli(), b.GetSize().GetCpuMilli()))
	})
	markets := slices.DeleteFunc([]bool{true, false}, func(spot bool) bool { return !hasMarket(s.offers, spot) })
	notes, err := account.CheckQuota(ctx, smallest.GetInstanceType(), int(smallest.GetSize().GetCpuMilli()/1000), markets...)
	s.notes = append(s.notes, notes...)
	return err
}

func hasMarket(offers []*volleyv1.Offer, spot bool) bool {
	return slices.ContainsFunc(offers, func(o *volleyv1.Offer) bool { return o.GetSpot() == spot })
}

func checkMarkets(ec2 *volleyv1.Ec2Provider, offers []*volleyv1.Offer) *volleyv1.Finding {
	if ec2.GetMarket() != volleyv1.Market_MARKET_UNSPECIFIED || hasMarket(offers, false) {
		return nil
	}
	return finding.OnlySpotInstances.New("", "only Spot instances will start, because on-demand prices could not be read")
}

// String has what would be created, the prices and the quotas, in whole lines.
func (s *Setup) String() string {
	return s.Plan.String() + formatPrices(s.Pool, s.offers) + strings.Join(append(slices.Clone(s.notes), ""), "\n")
}
