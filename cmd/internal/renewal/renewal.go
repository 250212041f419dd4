// SPDX-License-Identifier: Apache-2.0

package renewal

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/data/dataset/remote"
	"github.com/volley-batch/volley/internal/data/objstore/s3store"
	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// lookPause is the time between two looks at the files of the login, and between two tries to send it.
	lookPause = time.Second
	// maxUnreadWarnings bounds those that wait for a view. Later ones are dropped.
	maxUnreadWarnings = 16
)

// Client is the part of a client.Client that is needed.
type Client interface {
	Describe(ctx context.Context, withSpec bool, ids ...string) ([]*volleyv1.JobDetail, error)
	UpdateJob(ctx context.Context, req *volleyv1.UpdateJobRequest) error
}

// login is a remote.Login.
type login interface {
	Newest(ctx context.Context, now time.Time) (_ remote.Credentials, isEnded bool)
}

// Keep renews the credentials of jobs until they have ended, or stop is called. stop does not wait: a search for
// credentials may run a program of the user.
func Keep(ctx context.Context, c Client, ids ...string) (warnings <-chan *volleyv1.Finding, stop func()) {
	ctx, stop = context.WithCancel(ctx)
	unread := make(chan *volleyv1.Finding, maxUnreadWarnings)
	r := &renewer{client: c, login: new(remote.Login), ids: ids, warn: func(f *volleyv1.Finding) {
		select {
		case unread <- f:
		default:
		}
	}}
	go r.keep(ctx)
	return unread, stop
}

// Once gives jobs the credentials that this process has now. They may have ended, and be about to run again.
func Once(ctx context.Context, c Client, ids ...string) (warnings []*volleyv1.Finding) {
	r := &renewer{client: c, login: new(remote.Login), ids: ids, includesEnded: true}
	r.warn = func(f *volleyv1.Finding) { warnings = append(warnings, f) }
	r.renew(ctx)
	return warnings
}

type renewer struct {
	client        Client
	login         login
	ids           []string
	includesEnded bool
	warn          func(*volleyv1.Finding)

	// jobs are those of ids that can be renewed; nil: they are not known yet.
	jobs []*volleyv1.JobDetail
	// sent is the last secret that needs no further try; nil: there is none.
	sent *string
	// warnedOf is the last secret whose end a warning has named.
	warnedOf string
}

func (r *renewer) keep(ctx context.Context) {
	for r.renew(ctx) {
		if clock.Sleep(ctx, lookPause) != nil {
			return
		}
	}
}

// renew sends the credentials if they are new, and reports whether a job may need further ones.
func (r *renewer) renew(ctx context.Context) (isNeeded bool) {
	wereKnown := r.jobs != nil
	if !wereKnown && !r.findJobs(ctx) {
		return true
	}
	if len(r.jobs) == 0 {
		return false
	}
	own, isEnded := r.login.Newest(ctx, time.Now())
	if ctx.Err() != nil {
		return false
	}
	if isEnded {
		r.warnOfEndedLogin(own)
	}
	if isSent := r.sent != nil && *r.sent == own.Secret; isSent || (wereKnown && !r.findJobs(ctx)) {
		return true
	}
	isSettled := true
	for _, d := range r.jobs {
		isSettled = r.send(ctx, d, own) && isSettled
	}
	if isSettled {
		r.sent = &own.Secret
	}
	return true
}

// findJobs is false after an error, which whoever follows the jobs reports if it lasts.
func (r *renewer) findJobs(ctx context.Context) bool {
	details, err := r.client.Describe(ctx, false, r.ids...)
	if err != nil {
		return false
	}
	details = slices.DeleteFunc(details, func(d *volleyv1.JobDetail) bool {
		return d.GetS3Login() == "" || (client.Terminal(d.GetJob().GetState()) && !r.includesEnded)
	})
	r.jobs = append([]*volleyv1.JobDetail{}, details...)
	return true
}

// send reports whether there is no use in another try.
func (r *renewer) send(ctx context.Context, d *volleyv1.JobDetail, own remote.Credentials) (isSettled bool) {
	id := d.GetJob().GetId()
	if d.GetS3Login() != own.Login {
		r.warnOfOtherLogin(d)
		return true
	}
	err := r.client.UpdateJob(ctx, &volleyv1.UpdateJobRequest{JobId: id, S3Credentials: &volleyv1.Secret{Value: own.Secret, Login: own.Login}})
	if client.Kind(err) == client.Unreachable || ctx.Err() != nil {
		return false
	}
	if err != nil {
		r.warn(finding.CredentialsNotRenewed.New(id, fmt.Sprintf("job %s keeps its old credentials for S3: %v", id, err)))
	}
	return true
}

func (r *renewer) warnOfOtherLogin(d *volleyv1.JobDetail) {
	if id := d.GetJob().GetId(); s3store.IsTemporaryLogin(d.GetS3Login()) {
		text := fmt.Sprintf("job %s has temporary credentials for S3, and this command finds none of the same AWS profile and endpoint to renew them", id)
		r.warn(finding.CredentialsNotRenewed.NewWithRemedy(id, text, "log in, or use the AWS variables of the submit"))
	}
}

// warnOfEndedLogin says nothing of credentials that may never expire.
func (r *renewer) warnOfEndedLogin(last remote.Credentials) {
	isInUse := slices.ContainsFunc(r.jobs, func(d *volleyv1.JobDetail) bool { return d.GetS3Login() == last.Login })
	if !isInUse || last.Expires.IsZero() || last.Secret == r.warnedOf {
		return
	}
	r.warnedOf = last.Secret
	at := last.Expires.Local().Format(time.DateTime)
	r.warn(finding.CredentialsNotRenewed.NewWithRemedy(at, "your credentials for S3 expire at "+at+", and your login gives no new ones",
		"log in again before then, as with `aws sso login`, and leave this running"))
}
