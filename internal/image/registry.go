// SPDX-License-Identifier: Apache-2.0

package image

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"

	"github.com/volley-batch/volley/internal/text"
)

// StallTimeout is how long a transfer may bring nothing.
const StallTimeout = 30 * time.Second

// ErrUnreachable matches the errors of a registry that gave no answer about the image: it cannot be
// reached, has failed, or limits the rate.
var ErrUnreachable = errors.New("the registry cannot be reached")

// ErrWorkerLogin matches the error of OpenLayer if a registry has refused a worker that used its own logins.
var ErrWorkerLogin = errors.New("the worker has no valid login")

var errNoRegistry = errors.New("it does not answer as a registry does")

// network is how registries are reached. Tests have their own.
type network struct {
	transport    http.RoundTripper
	stallTimeout time.Duration
	// pauses come before the second try of a request, the third, and so on.
	pauses []time.Duration
	// patience bounds the sum of the pauses that a registry may ask of one request, beside those.
	patience time.Duration
	// onWorker says that this process's logins are not those of the user who reads its errors.
	onWorker bool
	announce func(note string) // tells a waiting user of a pause; may be nil
}

// registry makes the requests for one repository. After connect it is safe for concurrent use.
type registry struct {
	network
	repo  name.Repository
	guard *guard
	// loginErr says why a login could not be read.
	hasLogin       bool
	loginErr       error
	submitterLogin bool
	session        atomic.Pointer[session]
}

// session makes requests with the first of its logins, if it has any. The others have not been tried.
type session struct {
	client *http.Client
	logins []authn.AuthConfig
}

// connect finds the login, unless it is given, and gets a token if the registry wants one.
func connect(ctx context.Context, n network, repository, login string) (*registry, error) {
	host, _, _ := strings.Cut(repository, "/")
	r := &registry{network: n, guard: newGuard(host, n), submitterLogin: login != ""}
	var options []name.Option
	if r.guard.loopback || r.guard.listed {
		options = append(options, name.Insecure)
	}
	var err error
	if r.repo, err = name.NewRepository(repository, options...); err != nil {
		return nil, err
	}
	var logins []authn.AuthConfig
	if login == "" {
		// A broken credential helper must not keep anybody from public images.
		logins, r.loginErr = findLogins(ctx, r.repo)
	} else if logins, err = decodeLogin(login); err != nil {
		return nil, err
	}
	r.hasLogin = len(logins) > 0
	return r, r.retry(ctx, func() error { return r.startSession(ctx, logins) })
}

// startSession uses the first of the logins that is not denied a token.
func (r *registry) startSession(ctx context.Context, logins []authn.AuthConfig) error {
	auth := authn.Anonymous
	if len(logins) > 0 {
		auth = authn.FromConfig(logins[0])
	}
	t, err := transport.NewWithContext(ctx, r.repo.Registry, auth, r.guard, []string{r.repo.Scope(transport.PullScope)})
	switch {
	case err == nil:
		r.session.Store(&session{&http.Client{Transport: t}, logins})
	case isDenial(err) && len(logins) > 1:
		return r.startSession(ctx, logins[1:])
	case statusOf(err) == http.StatusNotFound:
		return errNoRegistry
	}
	return err
}

// manifestTypes has the retired schema 1 too, so that its error can name it.
const manifestTypes = "application/vnd.oci.image.index.v1+json, application/vnd.oci.image.manifest.v1+json, " +
	"application/vnd.docker.distribution.manifest.list.v2+json, application/vnd.docker.distribution.manifest.v2+json, " +
	"application/vnd.docker.distribution.manifest.v1+prettyjws"

// request makes one request below the repository (OCI distribution-spec 1.1, "Pull").
// byteRange is empty, or FIRST-LAST. After a denial it goes on with the next login.
func (r *registry) request(ctx context.Context, method, path, byteRange string) (*http.Response, error) {
	for {
		s := r.session.Load()
		resp, err := r.requestWith(ctx, s.client, method, path, byteRange)
		if !isDenial(err) || len(s.logins) < 2 {
			return resp, err
		}
		if err := r.startSession(ctx, s.logins[1:]); err != nil {
			return nil, err
		}
	}
}

func (r *registry) requestWith(ctx context.Context, client *http.Client, method, path, byteRange string) (*http.Response, error) {
	// The transport puts in the scheme that it has found to work.
	u := url.URL{Scheme: "https", Host: r.repo.RegistryStr(), Path: "/v2/" + r.repo.RepositoryStr() + "/" + path}
	if r.guard.loopback || r.guard.listed {
		u.Scheme = "http"
	}
	req, err := http.NewRequestWithContext(ctx, method, u.String(), nil)
	if err != nil {
		return nil, err
	}
	// Go would otherwise undo a Content-Encoding that some stores give to gzipped layers.
	req.Header.Set("Accept-Encoding", "identity")
	if strings.HasPrefix(path, "manifests/") {
		req.Header.Set("Accept", manifestTypes)
	}
	if byteRange != "" {
		req.Header.Set("Range", "bytes="+byteRange)
	}
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	if err := transport.CheckError(resp, http.StatusOK, http.StatusPartialContent); err != nil {
		_ = resp.Body.Close() // only read
		return nil, err
	}
	return resp, nil
}

// get reads a manifest or a configuration.
func (r *registry) get(ctx context.Context, path string) (data []byte, err error) {
	err = r.retry(ctx, func() error {
		resp, err := r.request(ctx, http.MethodGet, path, "")
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		data, err = readDocument(resp.Body)
		return err
	})
	return data, err
}

func (r *registry) readManifest(ctx context.Context, digest string) ([]byte, error) {
	return r.get(ctx, "manifests/"+digest)
}

func (r *registry) readConfig(ctx context.Context, digest string) ([]byte, error) {
	return r.get(ctx, "blobs/"+digest)
}

// hasLayer does not ask: a registry accepts no manifest without its layers.
func (r *registry) hasLayer(string) bool { return true }

// retry calls try until it succeeds, fails for good, or the pauses are used up.
// Its error is for users.
func (r *registry) retry(ctx context.Context, try func() error) error {
	var past retries
	for {
		err := try()
		if err == nil {
			return nil
		}
		if err := r.pauseAfter(ctx, &past, err); err != nil {
			return err
		}
	}
}

// retries is what one request has used up of network.pauses and network.patience.
type retries struct {
	pauses int
	waited time.Duration
}

// choosePause returns the time until the next try, or the error for users if there is none.
func (r *registry) choosePause(past *retries, err error) (time.Duration, error) {
	asked := time.Until(time.UnixMilli(r.guard.pausedUntil.Load()))
	// A rate limit that names no pause may last for hours, so it gets only a part of the patience.
	if asked <= 0 && statusOf(err) == http.StatusTooManyRequests && past.waited < r.patience/8 {
		asked = past.waited + time.Second
	}
	_, noAddress := errors.AsType[*net.DNSError](err)
	switch {
	case !mayPass(err) && !noAddress:
		return 0, r.explain(err)
	case !mayPass(err), asked <= 0 && past.pauses == len(r.pauses):
		return 0, &unreachableError{r.explain(err)}
	case asked <= 0:
		past.pauses++
		return r.pauses[past.pauses-1], nil
	}
	pause := max(asked, time.Second)
	past.waited += pause
	if past.waited > r.patience {
		return 0, &unreachableError{fmt.Errorf("%w; it asks for a pause of %v, and Volley waits at most %v in all", r.explain(err), pause.Round(time.Second), r.patience)}
	}
	if r.announce != nil {
		r.announce(fmt.Sprintf("%s asks for a pause: trying again in %v, for up to %v", loginHost(r.repo), pause.Round(time.Second), r.patience))
	}
	return pause, nil
}

// pauseAfter waits for the next try, or returns the error for users if there is none.
func (r *registry) pauseAfter(ctx context.Context, past *retries, failure error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	pause, err := r.choosePause(past, failure)
	if err != nil {
		return err
	}
	select {
	case <-time.After(pause):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// statusOf returns the HTTP status in an error, or 0.
func statusOf(err error) int {
	if e, ok := errors.AsType[*transport.Error](err); ok {
		return e.StatusCode
	}
	return 0
}

func isDenial(err error) bool {
	status := statusOf(err)
	return status == http.StatusUnauthorized || status == http.StatusForbidden
}

func lacksTLS(err error) bool {
	_, ok := errors.AsType[tls.RecordHeaderError](err)
	return ok || errors.Is(err, http.ErrSchemeMismatch)
}

// mayPass reports whether another try can succeed.
func mayPass(err error) bool {
	if status := statusOf(err); status != 0 {
		return status >= 500 || status == http.StatusRequestTimeout || status == http.StatusTooManyRequests
	}
	if dns, ok := errors.AsType[*net.DNSError](err); ok && dns.IsNotFound {
		return false
	}
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	return !untrusted && !errors.Is(err, errRefusedAddress) && !errors.Is(err, errNoRegistry) && !errors.Is(err, errTooLarge)
}

// explain adds the registry's own words, such as a licence to accept. Those for 401 and 404 only repeat the status.
func (r *registry) explain(err error) error {
	if e, ok := errors.AsType[*transport.Error](err); ok && len(e.Errors) > 0 && e.StatusCode != http.StatusUnauthorized && e.StatusCode != http.StatusNotFound {
		return fmt.Errorf("%w; it says %q", r.explainCause(err), text.Clip(e.Errors[0].Message, 200))
	}
	return r.explainCause(err)
}

func (r *registry) explainCause(err error) error {
	host := loginHost(r.repo)
	if e, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return fmt.Errorf("the certificate of %s is not trusted: %w; if it has its own authority, name that in SSL_CERT_FILE, or put it in ~/.config/containers/certs.d/%[1]s/ca.crt", host, e.Err)
	}
	switch status := statusOf(err); {
	case isDenial(err):
		return &deniedError{r.explainDenial(status)}
	case status == http.StatusNotFound:
		return &notFoundError{fmt.Sprintf("%s does not have it", host)}
	case status == http.StatusTooManyRequests && !r.hasLogin:
		return fmt.Errorf("the rate limit of %s is reached (HTTP 429): wait, or %s, which may raise it", host, loginAdvice(r.repo))
	case status == http.StatusTooManyRequests:
		return fmt.Errorf("the rate limit of %s is reached (HTTP 429): wait, or copy the image to another registry", host)
	case status != 0:
		return fmt.Errorf("%s answers with HTTP %d %s", host, status, http.StatusText(status))
	case lacksTLS(err) && !r.guard.loopback && !r.guard.listed:
		return fmt.Errorf("%s has no TLS: to use plain HTTP, set %s=%[1]s for the client and the workers", host, PlainHTTPVariable)
	}
	if e, ok := errors.AsType[plainError](err); ok && lacksTLS(err) {
		err = e
	} else if e, ok := errors.AsType[*url.Error](err); ok {
		err = e.Err // the URL of a redirect can hold a signature
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%s closed the connection", host)
	}
	return fmt.Errorf("%s: %w", host, err)
}

// explainDenial allows for registries, Docker Hub among them, that do not tell
// whether a repository is missing or private.
func (r *registry) explainDenial(status int) error {
	denied := fmt.Sprintf("%s denies access (HTTP %d)", loginHost(r.repo), status)
	switch {
	case r.submitterLogin:
		return fmt.Errorf("%s with the submitter's login: it may have expired; log in and submit again", denied)
	case r.onWorker:
		lack := ErrWorkerLogin
		if r.loginErr != nil {
			lack = fmt.Errorf("%w (%w)", lack, r.loginErr)
		}
		return fmt.Errorf("%s: %w; to use yours, write `login: submitter` under `image`, or `volley image pull --login submitter`; or log in on that node as the worker's user", denied, lack)
	case r.hasLogin:
		return fmt.Errorf("%s: the login is wrong or has expired, or it has no repository %s; %s", denied, r.repo.RepositoryStr(), loginAdvice(r.repo))
	case r.loginErr != nil:
		return fmt.Errorf("%s, and the login cannot be read: %w", denied, r.loginErr)
	}
	return fmt.Errorf("%s: the repository %s does not exist, or needs a login; %s", denied, r.repo.RepositoryStr(), loginAdvice(r.repo))
}

// unreachableError is ErrUnreachable with the text of its cause.
type unreachableError struct{ cause error }

func (e *unreachableError) Error() string { return e.cause.Error() }

func (e *unreachableError) Unwrap() []error { return []error{ErrUnreachable, e.cause} }

// deniedError marks the refusal of a registry that wants a login, or another one.
type deniedError struct{ error }

func (e *deniedError) Unwrap() error { return e.error }

// PullFailure returns the reason that AWS Batch gives for a task whose image cannot be had. Nextflow retries
// such a task unless the reason contains "unauthorized".
func PullFailure(err error) string {
	if _, denied := errors.AsType[*deniedError](err); denied {
		return "CannotPullContainerError: unauthorized: " + err.Error()
	}
	return "CannotPullContainerError: " + err.Error()
}

// notFoundError is fs.ErrNotExist with a text of its own.
type notFoundError struct{ text string }

func (e *notFoundError) Error() string { return e.text }

func (e *notFoundError) Unwrap() error { return fs.ErrNotExist }
