// SPDX-License-Identifier: Apache-2.0

package ec2setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/volley-batch/volley/internal/aws/ec2account"
	"github.com/volley-batch/volley/internal/data/dataset/remote"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxProbes bounds the time that a large flow waits for its question.
const maxProbes = 20

var urlInText = lazyregexp.New(`s3://[a-z0-9][a-z0-9.-]+/[\w./=-]*`)

// dataProber is an ec2account.Plan.
type dataProber interface {
	ProbeData(ctx context.Context, pattern string) ec2account.DataAccess
	DescribeWorkerRole() string
}

// lack is something that a job may lack on the instances. The zero value is none.
type lack struct {
	warning *volleyv1.Finding
	// isCertain holds for instances as Volley makes them.
	isCertain bool
}

// checkJobs returns an error for what would fail on a paid instance, and each spec's warnings for what might.
func checkJobs(ctx context.Context, account dataProber, settings *volleyv1.Provider, specs []*volleyv1.JobSpec) (map[*volleyv1.JobSpec][]*volleyv1.Finding, error) {
	// A setup or an AMI can bring any program or key. Of several steps, the one in question may not run.
	mayRefuse := cmp.Or(settings.GetSetup(), settings.GetEc2().GetAmi()) == "" && len(specs) == 1
	warnings := map[*volleyv1.JobSpec][]*volleyv1.Finding{}
	probed := map[bucketUse]lack{}
	for _, spec := range specs {
		if env := spec.GetEnvironment(); mayRefuse && needsConda(env) {
			return nil, errors.New(env.GetSource() + " needs conda, which the instances lack: " +
				"install micromamba into ~/.local/bin with --setup, give an --ami that has conda, or use a requirements.txt")
		}
		lacks := []lack{checkGPUMemory(spec)}
		for _, use := range listBucketUses(spec) {
			if _, isProbed := probed[use]; !isProbed && len(probed) < maxProbes {
				probed[use] = use.judgeAccess(account.ProbeData(ctx, use.url), account.DescribeWorkerRole())
			}
			lacks = append(lacks, probed[use])
		}
		for _, l := range lacks {
			if l.isCertain && mayRefuse {
				return nil, errors.New(finding.Sentence(l.warning))
			}
			warnings[spec] = finding.Append(warnings[spec], l.warning)
		}
	}
	return warnings, nil
}

func checkGPUMemory(spec *volleyv1.JobSpec) lack {
	if spec.GetResources().GetGpuRequest().GetMemoryBytes() != 24<<30 {
		return lack{}
	}
	return lack{warning: finding.CheaperGPUsExcluded.New("resources.gpu.memory", "the cheaper A10G and L4 have 24 GB, which is less than 24 GiB")}
}

// needsConda is about the only installer that a node does not get by itself. An environment that is installed on the
// submitter's machine has a platform, and pip can stand in for it. One that was not chosen may never be built.
func needsConda(env *volleyv1.Environment) bool {
	return env.GetChosen() && len(env.GetRecipe().GetPackages().GetConda()) > 0 && env.GetRecipe().GetPlatform() == ""
}

// bucketUser says who reaches a bucket, and with whose rights.
type bucketUser int

const (
	// workerReadsRecords and workerReadsCells use the instance's role. Cells need not name anything in their folder.
	workerReadsRecords bucketUser = iota
	workerReadsCells
	// programMayUse is for a URL in the command or a variable.
	programMayUse
	// submitterWrites uses the keys that the job brings.
	submitterWrites
	// workerWrites uses the instance's role.
	workerWrites
)

type bucketUse struct {
	url  string
	user bucketUser
}

func listBucketUses(spec *volleyv1.JobSpec) (uses []bucketUse) {
	addUses := func(user bucketUser, urls ...string) {
		for _, url := range urls {
			if remote.IsURL(url) {
				uses = append(uses, bucketUse{url, user})
			}
		}
	}
	hasVariable := map[string]bool{}
	texts := append([]string{spec.GetRun()}, spec.GetCommand()...)
	for _, secret := range spec.GetSecrets() {
		hasVariable[secret.GetName()] = true
	}
	for _, variable := range spec.GetEnv() {
		hasVariable[variable.GetName()] = true
		texts = append(texts, variable.GetValue())
	}
	if m := spec.GetSpace().GetMap(); !hasVariable[remote.CredentialsSecret] {
		if len(m.GetData().GetCopies()) == 0 { // a small table travels with the job
			addUses(workerReadsRecords, m.GetOver())
		}
		addUses(workerReadsCells, m.GetFileFolders()...)
	}
	if !hasVariable["AWS_ACCESS_KEY_ID"] {
		addUses(programMayUse, urlInText.FindAllString(strings.Join(texts, " "), -1)...)
	}
	writer := submitterWrites
	if spec.GetUsesWorkerCredentials() {
		writer = workerWrites
	}
	addUses(writer, spec.GetOutputs().GetTo(), spec.GetResults().GetTo())
	addUses(writer, spec.GetResults().GetFileFolders()...)
	return uses
}

func (u bucketUse) judgeAccess(access ec2account.DataAccess, role string) lack {
	advice := "write `credentials: submitter`"
	verb := "read"
	switch u.user {
	case programMayUse:
		advice = "pass your keys with `secrets`"
	case workerWrites:
		advice = "remove `credentials: worker`"
		verb = "write"
	default:
	}
	switch {
	case access == ec2account.DataWithoutBucket:
		return lack{warning: finding.BucketNotAccessible.New(u.url, fmt.Sprintf("the bucket of %s does not exist", u.url))}
	case access == ec2account.DataReadable, u.user == submitterWrites:
		return lack{}
	case access == ec2account.DataDenied:
		return lack{
			warning: finding.BucketNotAccessible.NewWithRemedy(u.url, fmt.Sprintf("the instances cannot %s %s, because %s has only Volley's bucket", verb, u.url, role),
				advice+", or give an --instance-profile that may "+verb+" it"),
			isCertain: u.user == workerReadsRecords || u.user == workerWrites,
		}
	}
	return lack{warning: finding.BucketNotAccessible.NewWithRemedy(u.url, fmt.Sprintf("the instances can use %s only if %s is allowed to", u.url, role), "otherwise "+advice)}
}
