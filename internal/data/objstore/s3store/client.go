// SPDX-License-Identifier: Apache-2.0

package s3store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/volley-batch/volley/internal/data/objstore"
)

// searchInterval is the least time between two searches for new credentials, which may take seconds.
const searchInterval = 10 * time.Second

// Request makes a call of the SDK with inRegion among its options. It may be repeated.
type Request func(api *s3.Client, inRegion func(*s3.Options)) error

// Client follows buckets to their regions, pauses when the server asks for it, and takes up renewed credentials.
type Client struct {
	connect func(ctx context.Context, refused *Session) (*Session, error)
	session atomic.Pointer[Session] // nil until the first use
	regions sync.Map                // bucket to region, where the server has named one

	mu       sync.Mutex  // held during connect
	searched time.Time   // when the last search for new credentials ended
	files    sharedFiles // as they were at its start
}

// NewClient returns a client that calls connect at its first use, with nil, and after a session was denied access.
func NewClient(connect func(ctx context.Context, refused *Session) (*Session, error)) *Client {
	return &Client{connect: connect}
}

// Session returns the current session, and makes the first.
func (c *Client) Session(ctx context.Context) (s *Session, err error) {
	if s = c.session.Load(); s != nil {
		return s, nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if s = c.session.Load(); s == nil {
		s, err = c.connect(ctx, nil)
		c.session.Store(s)
	}
	return s, err
}

// SetSession replaces the current session. Requests that are under way keep theirs.
func (c *Client) SetSession(s *Session) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.session.Store(s)
}

// renewSession returns a session with other credentials or settings if there are any by now: the user may have
// logged in again. Else it returns refused.
func (c *Client) renewSession(ctx context.Context, refused *Session) *Session {
	c.mu.Lock()
	defer c.mu.Unlock()
	if files := readSharedFiles(); c.session.Load() == refused && (files != c.files || time.Since(c.searched) > searchInterval) {
		if s, err := c.connect(ctx, refused); err == nil && s.Signed() && s.Settings != refused.Settings {
			c.session.Store(s)
		}
		if ctx.Err() == nil {
			c.files, c.searched = files, time.Now()
		}
	}
	return c.session.Load()
}

// Send makes a request to a bucket. Its error is that of the SDK: see Explain.
func (c *Client) Send(ctx context.Context, bucket string, request Request) error {
	s, err := c.Session(ctx)
	if err != nil {
		return err
	}
	if err = c.sendInRegion(ctx, s, bucket, request); IsDenied(err) {
		if renewed := c.renewSession(ctx, s); renewed != s {
			return c.sendInRegion(ctx, renewed, bucket, request)
		}
	}
	return err
}

func (c *Client) sendInRegion(ctx context.Context, s *Session, bucket string, request Request) error {
	var used string
	send := func() error {
		return request(s.API, func(o *s3.Options) {
			if region, ok := c.regions.Load(bucket); ok {
				o.Region = region.(string)
			}
			used = o.Region
		})
	}
	err := repeatWhileThrottled(ctx, send)
	if err == nil {
		return nil
	}
	if region := findRegion(ctx, s.API, bucket, err); region != used && smithyhttp.ValidHostLabel(region) {
		c.regions.Store(bucket, region)
		return repeatWhileThrottled(ctx, send)
	}
	return err
}

// Explain shortens an error of Send, puts where before it, says which server or credentials it is about, and
// wraps the error of package objstore that stands for the server's answer.
func (c *Client) Explain(where, bucket string, err error) error {
	s := c.session.Load()
	if s == nil {
		return wrapError(where, err)
	}
	server := cmp.Or(s.Settings.Endpoint, "AWS")
	if u, err := url.Parse(server); err == nil {
		server = u.Redacted()
	}
	if failed, ok := errors.AsType[*url.Error](err); ok {
		if IsUntrusted(err) {
			host, _ := os.Hostname()
			return fmt.Errorf("%s: %s: %w; if its CA is private, set AWS_CA_BUNDLE for volley on %s", where, server, failed.Err, cmp.Or(host, "this machine"))
		}
		if server == "AWS" && IsDirectoryBucket(bucket) {
			// Its host name has the region, so there is no server that could name the right one.
			server += " in " + s.API.Options().Region + " (for a directory bucket, AWS_REGION must be its region)"
		}
		return fmt.Errorf("%s: no answer from %s: %w", where, server, failed.Err)
	}
	switch err = wrapError(where, err); {
	case errors.Is(err, objstore.ErrNoBucket):
		return fmt.Errorf("%w; bucket %q was looked for at %s", err, bucket, server)
	case errors.Is(err, objstore.ErrDenied):
		return fmt.Errorf("%w at %s; %s", err, server, s.credentials)
	}
	return err
}
