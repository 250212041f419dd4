// SPDX-License-Identifier: Apache-2.0

package remote

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/data/objstore/s3store"
)

// reloadAfter is the least time between two searches for credentials, which may take seconds.
const reloadAfter = 10 * time.Second

// CredentialsSecret is the name of the secret of a job that holds the result of ExportCredentials. It is
// for workers and coordinators, and no task gets it.
const CredentialsSecret = "VOLLEY_S3_CREDENTIALS" //nolint:gosec // a name

// exported is what ExportCredentials encodes. Without a key, requests are not signed.
type exported struct {
	AccessKeyID     string `json:"accessKeyId,omitempty"`
	SecretAccessKey string `json:"secretAccessKey,omitempty"`
	SessionToken    string `json:"sessionToken,omitempty"`
	Region          string `json:"region,omitempty"`
	Endpoint        string `json:"endpoint,omitempty"`
}

// Client reaches one server with one set of credentials.
type Client struct {
	secret func(context.Context) (string, error) // nil: the credentials of this process

	mu      sync.Mutex
	session *session // nil: to be loaded

	regions sync.Map // bucket to region, where the server has named one
	outage  outage
}

// session is a client of the SDK with the credentials that were found at one time.
type session struct {
	api    *s3.Client
	loaded time.Time
	// credentials says which are used, for errors.
	credentials string
	signed      bool

	direct   directGetters
	readable sync.Map // bucket to the key of an object that the SDK has got from it
}

// failsAlone returns ErrRefused or ErrServerFault if err is about one object, while the same credentials still reach
// another; else nil.
func (s *session) failsAlone(ctx context.Context, err error, bucket, key string, inRegion func(*s3.Options)) (cause error) {
	answer, answered := errors.AsType[*smithyhttp.ResponseError](err)
	other, known := s.readable.Load(bucket)
	if !answered || !known || other == key || errorCode(err) == "InvalidObjectState" {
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
	out, err := s.api.GetObject(ctx, &s3.GetObjectInput{Bucket: &bucket, Key: aws.String(other.(string))}, inRegion)
	if err != nil {
		return nil
	}
	out.Body.Close()
	return cause
}

// NewClient returns a client that uses neither the credentials nor the endpoint of this process. When it
// first needs them it calls secret, for a result of ExportCredentials.
func NewClient(secret func(context.Context) (string, error)) *Client { return &Client{secret: secret} }

// ExportCredentials returns the credentials, region and endpoint of this process, for NewClient in
// another. The result is a secret. expires is zero for credentials that do not.
func ExportCredentials(ctx context.Context) (secret string, expires time.Time, err error) {
	s, err := OwnClient().load(ctx)
	if err != nil {
		return "", time.Time{}, err
	}
	o := s.api.Options()
	out := exported{Region: o.Region, Endpoint: aws.ToString(o.BaseEndpoint)}
	if s.signed {
		c, err := o.Credentials.Retrieve(ctx)
		if err != nil {
			return "", time.Time{}, fmt.Errorf("get credentials for S3: %w", err)
		}
		out.AccessKeyID, out.SecretAccessKey, out.SessionToken = c.AccessKeyID, c.SecretAccessKey, c.SessionToken
		if c.CanExpire {
			expires = c.Expires
		}
	}
	data, err := json.Marshal(out) //nolint:gosec // the caller stores it as a secret
	return string(data), expires, err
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
	c, _ := ownClients.LoadOrStore(strings.Join(env, "\x00"), new(Client))
	return c.(*Client)
}

// load returns the session, and makes one if there is none.
func (c *Client) load(ctx context.Context) (*session, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.session != nil {
		return c.session, nil
	}
	// Other servers than AWS take this for "no region", and AWS answers with the right one.
	options := append(s3store.LoadOptions(0), config.WithDefaultRegion("us-east-1"))
	var given exported
	if c.secret != nil {
		text, err := c.secret(ctx)
		if err != nil {
			return nil, err
		}
		if json.Unmarshal([]byte(text), &given) != nil {
			return nil, errors.New("the submitter's credentials for S3 are malformed") // the cause would quote them
		}
		options = append(options, config.WithRegion(given.Region),
			config.WithCredentialsProvider(credentials.NewStaticCredentialsProvider(given.AccessKeyID, given.SecretAccessKey, given.SessionToken)))
	}
	loaded, err := config.LoadDefaultConfig(ctx, options...)
	if err != nil {
		return nil, fmt.Errorf("read the AWS configuration: %w", err)
	}
	s := &session{loaded: time.Now()}
	found, err := loaded.Credentials.Retrieve(ctx)
	switch {
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case err == nil && c.secret != nil:
		s.signed, s.credentials = true, "the submitter's access key "+found.AccessKeyID+" was used"
	case err == nil:
		s.signed, s.credentials = true, "the access key "+found.AccessKeyID+" was used"
	case c.secret != nil:
		s.credentials = "the submitter had no credentials"
	case strings.Contains(err.Error(), "EC2 IMDS"): // the last place where the SDK looks
		s.credentials = "no credentials were found: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE"
	default:
		s.credentials = "no credentials were found: " + err.Error()
	}
	s.api = s3.NewFromConfig(loaded, func(o *s3.Options) {
		if !s.signed {
			o.Credentials = aws.AnonymousCredentials{}
		}
		if c.secret != nil {
			if o.BaseEndpoint = nil; given.Endpoint != "" {
				o.BaseEndpoint = &given.Endpoint
			}
		}
		// Few servers other than AWS have a name for every bucket.
		o.UsePathStyle = o.BaseEndpoint != nil
		// It would be a line on stderr for every object.
		o.DisableLogOutputChecksumValidationSkipped = true
	}, s3store.AdaptToEndpoint, s3.WithAPIOptions(addOddDateRemover))
	c.session = s
	return s, nil
}

// call makes a request in the region of the bucket. If that is denied and there is another access key by now, it
// makes it once more with that. Its error begins with where.
func (c *Client) call(ctx context.Context, where, bucket string, request func(api *s3.Client, inRegion func(*s3.Options)) error) error {
	s, err := c.load(ctx)
	if err != nil {
		return fmt.Errorf("%s: %w", where, err)
	}
	if err = c.callWith(ctx, s, where, bucket, request); errors.Is(err, objstore.ErrDenied) {
		if next, loadErr := c.load(ctx); loadErr == nil && next.signed && next.credentials != s.credentials {
			return c.callWith(ctx, next, where, bucket, request)
		}
	}
	return err
}

func (c *Client) callWith(ctx context.Context, s *session, where, bucket string, request func(api *s3.Client, inRegion func(*s3.Options)) error) error {
	var used string
	inRegion := func(o *s3.Options) {
		if region, ok := c.regions.Load(bucket); ok {
			o.Region = region.(string)
		}
		used = o.Region
	}
	err := request(s.api, inRegion)
	if region := regionNamedBy(err); region != "" && region != used {
		c.regions.Store(bucket, region)
		err = request(s.api, inRegion)
	}
	for ctx.Value(waitKey{}) != nil && c.outage.waitAfter(ctx, err) {
		err = request(s.api, inRegion)
	}
	if err == nil {
		return nil
	}
	return c.explain(ctx, s, where, bucket, err)
}

// credentialCodes are the errors of a server that are about the credentials, whatever the object.
var credentialCodes = map[string]bool{
	"ExpiredToken": true, "InvalidToken": true, "InvalidAccessKeyId": true, "SignatureDoesNotMatch": true, "XAdminUserNotFound": true,
}

// explain says which server or credentials an error is about.
func (c *Client) explain(ctx context.Context, s *session, where, bucket string, err error) error {
	if ctx.Err() != nil {
		return fmt.Errorf("%s: %w", where, context.Cause(ctx))
	}
	server := cmp.Or(aws.ToString(s.api.Options().BaseEndpoint), "AWS")
	if u, err := url.Parse(server); err == nil {
		server = u.Redacted()
	}
	if failed, ok := errors.AsType[*url.Error](err); ok {
		if isUntrusted(err) {
			host, _ := os.Hostname()
			return fmt.Errorf("%s: %s: %w; if its CA is private, set AWS_CA_BUNDLE for volley on %s", where, server, failed.Err, cmp.Or(host, "this machine"))
		}
		if server == "AWS" && s3store.IsDirectoryBucket(bucket) {
			// Its host name has the region, so there is no server that could name the right one.
			server += " in " + s.api.Options().Region + " (for a directory bucket, AWS_REGION must be its region)"
		}
		return fmt.Errorf("%s: no answer from %s: %w", where, server, failed.Err)
	}
	if errorCode(err) == "InvalidObjectState" {
		return fmt.Errorf("%s: %w", where, ErrArchived)
	}
	if refusal, ok := errors.AsType[smithy.APIError](err); ok && credentialCodes[refusal.ErrorCode()] {
		where, err = "bucket "+bucket, refusal // without key and request, so that it is one reason for all tasks
	}
	switch err = s3store.WrapError(where, err); {
	case errors.Is(err, objstore.ErrNoBucket):
		return fmt.Errorf("%w; bucket %q was looked for at %s", err, bucket, server)
	case errors.Is(err, objstore.ErrDenied):
		// The user may log in again, or replace ~/.aws/credentials, while a worker runs.
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.session == s && time.Since(s.loaded) > reloadAfter {
			c.session = nil
		}
		return fmt.Errorf("%w at %s; %s", err, server, s.credentials)
	}
	return err
}

// regionNamedBy returns the region of the bucket if the server has named it in a refusal.
func regionNamedBy(err error) string {
	if answer, ok := errors.AsType[*smithyhttp.ResponseError](err); ok && answer.Response != nil && answer.Response.Response != nil {
		return answer.Response.Header.Get("X-Amz-Bucket-Region")
	}
	return ""
}

func errorCode(err error) string {
	var api interface{ ErrorCode() string }
	if errors.As(err, &api) {
		return api.ErrorCode()
	}
	return ""
}
