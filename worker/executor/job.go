// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/data/dataset/remote"
	"github.com/volley-batch/volley/internal/image/imagespec"
	"github.com/volley-batch/volley/internal/job/sbatch"
	"github.com/volley-batch/volley/internal/job/shellenv"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/internal/gpuwatch"
	"github.com/volley-batch/volley/worker/internal/taskproxy"
	"github.com/volley-batch/volley/worker/internal/taskreads"
	"github.com/volley-batch/volley/worker/limit"
	"github.com/volley-batch/volley/worker/runner"
)

// Job is a job as the coordinator describes it to a worker.
type Job struct {
	Number uint64
	ID     string
	Spec   *volleyv1.JobSpec
	Size   uint64
	// Supervised: its tasks run under the supervisor. Processes.Prepare sets it before it reports the job
	// as ready.
	Supervised bool
	// IsShort: the job's last process ended before it could be sampled, so the supervisor need not send pids.
	IsShort atomic.Bool
	// Timeout replaces that of Spec.
	Timeout JobTimeout

	// recorder has what its tasks have read. The first task makes it.
	recorder     *taskreads.Recorder
	recorderOnce sync.Once

	user *string // who has submitted it; nil: not known
	// accountName is WorkerJob.unix_account. owner is nil until ownerFinder has found it.
	accountName string
	owner       atomic.Pointer[jobOwner]
	isArray     bool
	// encoded goes into the record of its supervised task; nil: it is in the specStore. It is set with Supervised.
	encoded     []byte
	hasSpecFile atomic.Bool
	warmHistory warmHistory
	preparation preparation
	stopBuild   atomic.Pointer[context.CancelCauseFunc] // of its latest environment
	downloads   transfers                               // of its inputs
	partUploads transfers                               // a part may be that of several tasks
	proxy       *taskproxy.Job                          // nil: it has no `proxy`
	// crawlLimit is the limit of its pages. shardIsOneResult: a part of a shard has printed or reported one result
	// for all its records, so shards are postponed whole.
	crawlLimit        string
	shardIsOneResult  atomic.Bool
	blockedPages      limit.BlockedPages
	postponedAttempts postponedAttempts
	// failures counts its failed processes, see maxFailureNotes.
	failures atomic.Int64
	// gpuWatch is set when the job is prepared; nil: there is nothing to watch.
	gpuWatch atomic.Pointer[gpuwatch.Job]
	// warnedOfGPUs: the log says that its own CUDA_VISIBLE_DEVICES may name the GPUs of others.
	warnedOfGPUs atomic.Bool
	// The values of the job's secrets are kept in memory only. They are not in the spec on disk; the
	// coordinator sends them to the next agent again.
	secretsKnown chan struct{}     // closed when secrets is set
	secrets      map[string]string // written once
	s3           *remote.Client    // has the submitter's credentials; nil: the job has none
	// renewedS3 is the newest secret for s3; nil: there is only that of the submit.
	renewedS3 atomic.Pointer[string]
}

// NewJob returns the job that m describes, without its secrets.
func NewJob(m *volleyv1.WorkerJob) *Job {
	j := &Job{
		Number: m.GetJob(), ID: m.GetJobId(), Spec: m.GetSpec(), Size: m.GetSize(), user: m.User, accountName: m.GetUnixAccount(),
		isArray: m.GetSpec().GetSpace() != nil, secretsKnown: make(chan struct{}), crawlLimit: crawlLimitOf(m.GetSpec()),
		proxy: taskproxy.NewJob(m.GetJobId(), m.GetSpec().GetProxy()),
	}
	j.Timeout.limit = time.Duration(j.Spec.GetTimeoutMs()) * time.Millisecond
	if j.hasSecret(remote.CredentialsSecret) {
		j.s3 = remote.NewClient(j.s3Credentials, func(context.Context) (string, bool) { return j.renewedS3Credentials(), true })
	}
	return j
}

// isPlainCommand reports whether the job is one process that needs no files from the coordinator.
func (j *Job) isPlainCommand() bool {
	return j.Size == 1 && !j.isArray && len(j.Spec.GetCommand()) > 0 && len(j.Spec.GetInputs()) == 0 && j.Spec.GetMultiNode() == nil && j.Spec.GetEnvironment() == nil
}

// isPreparedWith reports whether other may be prepared after j, in one goroutine. What one of them may have to
// wait for, such as a program on a file server, the other needs too.
func (j *Job) isPreparedWith(other *Job) bool {
	a, b := j.Spec, other.Spec
	return j.isPlainCommand() && other.isPlainCommand() && a.GetCommand()[0] == b.GetCommand()[0] &&
		a.GetWorkdir() == b.GetWorkdir() && a.GetSubmitDir() == b.GetSubmitDir()
}

// encode returns the job as a WorkerJob without secrets.
func (j *Job) encode() ([]byte, error) {
	return proto.Marshal(&volleyv1.WorkerJob{Job: j.Number, JobId: j.ID, Spec: j.Spec, Size: j.Size, User: j.user, UnixAccount: j.accountName})
}

// IsCrawl reports whether its tasks fetch pages under a limit for each site. j may be nil.
func (j *Job) IsCrawl() bool { return j != nil && j.crawlLimit != "" }

// SetSecrets stores the secrets of m. Only the first call counts; calls must not overlap.
func (j *Job) SetSecrets(m *volleyv1.WorkerJob) {
	select {
	case <-j.secretsKnown:
		return
	default:
	}
	j.secrets = make(map[string]string, len(m.GetSecrets()))
	for _, v := range m.GetSecrets() {
		j.secrets[v.GetName()] = v.GetValue()
	}
	close(j.secretsKnown)
}

// addSecrets adds the secrets to the environment of t. After a restart of the agent it blocks until the
// coordinator has sent them.
func (j *Job) addSecrets(env *runner.EnvBuilder, t *Task) error {
	list := t.Spec.GetSecrets()
	if len(list) == 0 {
		return nil
	}
	select {
	case <-j.secretsKnown:
	case <-t.Stopped():
		return ErrStoppedBeforeStart
	}
	for _, v := range list {
		if v.GetName() == remote.CredentialsSecret && t.Spec.GetCompanion() == nil || v.GetName() == imagespec.LoginSecret || v.GetName() == sharding.PackageSettingsSecret {
			continue
		}
		if v.GetName() == sbatch.EnvSecret || v.GetName() == shellenv.Secret {
			continue // see prepareSbatch and openShellEnv
		}
		value, ok := j.secrets[v.GetName()]
		if !ok {
			return fmt.Errorf("secret %s: the coordinator can no longer decrypt it; submit the job again", v.GetName())
		}
		env.Set(v.GetName(), value)
	}
	return nil
}

// withCredentials returns a context in which S3 is read with the submitter's credentials, if the job has
// them, and else with the worker's.
func (j *Job) withCredentials(ctx context.Context) context.Context {
	if j.s3 == nil {
		return ctx
	}
	return remote.WithClient(ctx, j.s3)
}

// s3Credentials returns the submitter's credentials. It blocks as addSecrets does.
func (j *Job) s3Credentials(ctx context.Context) (string, error) {
	return j.awaitCredentials(ctx, remote.CredentialsSecret)
}

// RenewS3Credentials stores the submitter's newest credentials, for when those in use are refused.
func (j *Job) RenewS3Credentials(secret string) { j.renewedS3.Store(&secret) }

func (j *Job) renewedS3Credentials() string {
	if secret := j.renewedS3.Load(); secret != nil {
		return *secret
	}
	return ""
}

// registryLogin returns the submitter's login for the registry of the job's image; empty: the worker's own
// is used. It blocks as addSecrets does.
func (j *Job) registryLogin(ctx context.Context) (string, error) {
	if !j.hasSecret(imagespec.LoginSecret) {
		return "", nil
	}
	return j.awaitCredentials(ctx, imagespec.LoginSecret)
}

func (j *Job) hasSecret(name string) bool {
	return slices.ContainsFunc(j.Spec.GetSecrets(), func(v *volleyv1.Secret) bool { return v.GetName() == name })
}

func (j *Job) awaitCredentials(ctx context.Context, secret string) (string, error) {
	select {
	case <-j.secretsKnown:
	case <-ctx.Done():
		return "", ctx.Err()
	}
	value, ok := j.secrets[secret]
	if !ok {
		return "", errors.New("the coordinator can no longer decrypt the submitter's credentials; submit the job again")
	}
	return value, nil
}

// Grace returns the time between SIGTERM and SIGKILL for the tasks of a job.
func Grace(spec *volleyv1.JobSpec) time.Duration {
	return cmp.Or(time.Duration(spec.GetGraceMs())*time.Millisecond, runner.DefaultGrace)
}

// InputWait returns why the job's files do not arrive, or nil.
func (j *Job) InputWait() *volleyv1.Wait {
	if trouble := j.downloads.trouble(); trouble != "" {
		return &volleyv1.Wait{Kind: volleyv1.WaitKind_WAIT_KIND_INPUTS, Detail: trouble}
	}
	return nil
}

// UnfitTorch returns the warning that the job's PyTorch cannot use the node's GPUs, or nil.
func (j *Job) UnfitTorch() *volleyv1.Finding { return j.gpuWatch.Load().UnfitTorch() }

// PreparationWait returns InputWait, or else how far the node is with preparing the job, or nil.
func (j *Job) PreparationWait(now time.Time) *volleyv1.Wait {
	return cmp.Or(j.InputWait(), j.preparation.currentWait(now))
}

// StopBuild ends the build of the job's environment, if one is under way. See Prepared.WasStopped.
func (j *Job) StopBuild() {
	if stop := j.stopBuild.Load(); stop != nil {
		(*stop)(errBuildStopped)
	}
}
