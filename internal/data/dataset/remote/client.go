// SPDX-License-Identifier: Apache-2.0

package remote

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/volley-batch/volley/internal/data/objstore/s3store"
)

// Client reaches one server with one set of credentials.
type Client struct {
	server   *s3store.Client
	outage   outage
	renewals *renewals // nil: it finds its credentials itself, or gets no new ones
	direct   directGetters
	readable sync.Map // bucket to the key of an object that the SDK has got from it
}

// NoteReadable names an object that was read at some time. If others are refused before this process has read any, it
// tells whether that is their own fault.
func NoteReadable(ctx context.Context, url string) {
	if bucket, key, err := splitURL(url); err == nil {
		clientOf(ctx).readable.LoadOrStore(bucket, key)
	}
}

// failsAlone returns ErrRefused or ErrServerFault if err is about one object, while the same credentials still reach
// another; else nil.
func (c *Client) failsAlone(ctx context.Context, err error, bucket, key string) (cause error) {
	answer, answered := errors.AsType[*smithyhttp.ResponseError](err)
	other, known := c.readable.Load(bucket)
	if !answered || !known || other == key || s3store.ErrorCode(err) == "InvalidObjectState" {
		return nil
	}
	switch answer.HTTPStatusCode() {
	case http.StatusForbidden, http.StatusBadRequest:
		cause = ErrRefused
	case http.StatusInternalServerError:
		cause = ErrServerFault
	default:
		return nil
	}
	// Not HeadObject, which needs no key to decrypt with.
	err = c.sendRead(ctx, bucket, func(api *s3.Client, inRegion func(*s3.Options)) error {
		out, err := api.GetObject(ctx, &s3.GetObjectInput{Bucket: &bucket, Key: aws.String(other.(string))}, inRegion)
		if err == nil {
			out.Body.Close()
		}
		return err
	})
	if err != nil {
		return nil
	}
	return cause
}

// NewClient returns a client that uses neither the credentials nor the endpoint of this process. When it first needs
// them it calls secret, for a Credentials.Secret. When they are refused it asks renewed, which may be nil.
func NewClient(secret func(context.Context) (string, error), renewed FindRenewed) *Client {
	c := &Client{server: s3store.NewClient(func(ctx context.Context, refused *s3store.Session) (*s3store.Session, error) {
		if refused != nil {
			return refused, nil // see renewals
		}
		text, err := secret(ctx)
		if err != nil {
			return nil, err
		}
		return connectWithSecret(ctx, text)
	})}
	if renewed != nil {
		c.renewals = &renewals{find: renewed, server: c.server}
	}
	return c
}

func connectAsProcess(ctx context.Context, _ *s3store.Session) (*s3store.Session, error) {
	return s3store.NewSession(ctx, s3store.Config{}, nil)
}

type clientKey struct{}

// WithClient returns a context in which this package uses c instead of the AWS environment of the process,
// unless c is nil.
func WithClient(ctx context.Context, c *Client) context.Context {
	return context.WithValue(ctx, clientKey{}, c)
}

func clientOf(ctx context.Context) *Client {
	if c, ok := ctx.Value(clientKey{}).(*Client); ok && c != nil {
		return c
	}
	return OwnClient()
}

// ownClients has a client for each AWS environment that the process has had: one, except in tests.
var ownClients sync.Map

// OwnClient returns the client that is used without WithClient. It reads the whole environment, so keep it for many calls.
func OwnClient() *Client {
	env := slices.DeleteFunc(os.Environ(), func(v string) bool { return !strings.HasPrefix(v, "AWS_") })
	c, _ := ownClients.LoadOrStore(strings.Join(env, "\x00"), &Client{server: s3store.NewClient(connectAsProcess)})
	return c.(*Client)
}

// send makes a request, and repeats it with renewed credentials. Its error is that of the SDK.
func (c *Client) send(ctx context.Context, bucket string, request s3store.Request) error {
	return c.renewals.repeatWhileRefused(ctx, func() error { return c.sendWithSession(ctx, bucket, request) })
}

// sendWithSession makes a request, and waits for a server that is away if ctx says so.
func (c *Client) sendWithSession(ctx context.Context, bucket string, request s3store.Request, options ...func(*s3.Options)) (err error) {
	for again := true; again; again = ctx.Value(waitKey{}) != nil && c.outage.waitAfter(ctx, err) {
		err = c.server.Send(ctx, bucket, func(api *s3.Client, inRegion func(*s3.Options)) error {
			return request(api, func(o *s3.Options) {
				for _, option := range append(options, inRegion, s3.WithAPIOptions(addOddDateRemover)) {
					option(o)
				}
			})
		})
	}
	return err
}

// sendRead is send for the data of a map. If the credentials are denied it asks without them, since a public
// bucket refuses a key that is expired, unknown, or limited to other buckets.
func (c *Client) sendRead(ctx context.Context, bucket string, request s3store.Request) error {
	return c.renewals.repeatWhileRefused(ctx, func() error { return c.sendSignedOrNot(ctx, bucket, request) })
}

func (c *Client) sendSignedOrNot(ctx context.Context, bucket string, request s3store.Request) error {
	err := c.sendWithSession(ctx, bucket, request)
	if !s3store.IsDenied(err) {
		return err
	}
	if s, _ := c.server.Session(ctx); s == nil || !s.Signed() {
		return err
	}
	unsignedErr := c.sendWithSession(ctx, bucket, request, func(o *s3.Options) { o.Credentials = nil })
	if code := s3store.ErrorCode(unsignedErr); unsignedErr == nil || code == "NoSuchKey" || code == "PreconditionFailed" {
		return unsignedErr
	}
	return err
}

// credentialCodes are the errors of a server that are about the credentials, whatever the object.
var credentialCodes = map[string]bool{
	"ExpiredToken": true, "InvalidToken": true, "InvalidAccessKeyId": true, "SignatureDoesNotMatch": true, "XAdminUserNotFound": true,
}

// explain turns the result of send into an error for the user that begins with where, or nil.
func (c *Client) explain(ctx context.Context, where, bucket string, err error) error {
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return fmt.Errorf("%s: %w", where, context.Cause(ctx))
	case s3store.ErrorCode(err) == "InvalidObjectState":
		return fmt.Errorf("%s: %w", where, ErrArchived)
	}
	if refusal, ok := errors.AsType[smithy.APIError](err); ok && credentialCodes[refusal.ErrorCode()] {
		where, err = "bucket "+bucket, refusal // without key and request, so that it is one reason for all tasks
	}
	return c.server.Explain(where, bucket, err)
}

func (c *Client) call(ctx context.Context, where, bucket string, request s3store.Request) error {
	return c.explain(ctx, where, bucket, c.send(ctx, bucket, request))
}

// callToFind is call for a request that looks for the data of a map.
func (c *Client) callToFind(ctx context.Context, where, bucket string, request s3store.Request) error {
	refusal := c.sendRead(ctx, bucket, request)
	err := c.explain(ctx, where, bucket, refusal)
	if s3store.ErrorCode(refusal) == "AccessDenied" { // S3 does not tell this cause from others
		return fmt.Errorf("%w (a Requester Pays bucket needs AWS_REQUEST_PAYER=requester)", err)
	}
	return err
}
