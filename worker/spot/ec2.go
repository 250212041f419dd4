// SPDX-License-Identifier: Apache-2.0

package spot

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/feature/ec2/imds"
)

// ec2 polls the instance metadata service. It has no way to wait for a change, and the events that AWS
// delivers through other services need permissions and come later.
type ec2 struct {
	client   *imds.Client
	http     *http.Client
	interval time.Duration
	log      *slog.Logger
	detected bool
}

// tokenRetryer repeats a request at once with a new token when the service refuses the old one. For
// any other error the next poll is the retry.
type tokenRetryer struct{ aws.NopRetryer }

func (tokenRetryer) MaxAttempts() int                             { return 2 }
func (tokenRetryer) RetryDelay(int, error) (time.Duration, error) { return 0, nil }
func (tokenRetryer) IsErrorRetryable(err error) bool {
	return retry.RetryableError{}.IsErrorRetryable(err) == aws.TrueTernary
}

func newEC2(cfg Config) *ec2 {
	client := newHTTPClient(cfg.transport)
	if t, ok := client.Transport.(*http.Transport); ok {
		// In a container the answer to the request for a token may be dropped on its way.
		// This leaves time to ask without one, as the SDK does then.
		t.ResponseHeaderTimeout = requestTimeout / 2
	}
	return &ec2{
		client: imds.New(imds.Options{
			Endpoint:   cfg.Endpoint,
			HTTPClient: client,
			Retryer:    tokenRetryer{},
			// It would put a delay in front of the retry.
			DisableDefaultMaxBackoff: true,
		}),
		http: client, interval: cfg.Interval, log: cfg.Log.With("source", "ec2"), detected: cfg.detected,
	}
}

func (s *ec2) Name() string { return "ec2" }

// Watch asks for one document after the other. Asking for all at once would gain nothing:
// the SDK's requests wait for each other whenever they need a new token, and then do not
// heed their contexts.
func (s *ec2) Watch(ctx context.Context, notify func([]Notice)) {
	defer s.http.CloseIdleConnections()
	if ec2Disabled() {
		s.log.Info("AWS_EC2_METADATA_DISABLED is set: notices of the cloud are not watched")
		return
	}
	if !s.detected && !probeService(ctx, s.log, func() error { _, err := s.get(ctx, ec2Documents[0].path); return err }) {
		return
	}
	health := newHealth(s.log)
	// A document's last notices stay valid while it cannot be read.
	latest := make([][]Notice, len(ec2Documents))
	pollEvery(ctx, s.interval, func() {
		for i, d := range ec2Documents {
			list, err := s.readNotices(ctx, d)
			if ctx.Err() != nil {
				return
			}
			health.noteResult(d.path, err)
			if err == nil {
				latest[i] = list
				notify(slices.Concat(latest...))
			}
		}
	})
}

// readNotices returns the notices of a document. A missing document has none.
func (s *ec2) readNotices(ctx context.Context, d ec2Document) ([]Notice, error) {
	text, err := s.get(ctx, d.path)
	if statusOf(err) == http.StatusNotFound {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	list, err := d.parse(text)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", d.path, err)
	}
	return list, nil
}

func (s *ec2) get(ctx context.Context, path string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	out, err := s.client.GetMetadata(ctx, &imds.GetMetadataInput{Path: path})
	if err != nil {
		return nil, err
	}
	defer out.Content.Close()
	return io.ReadAll(io.LimitReader(out.Content, maxResponse))
}

func (s *ec2) describeMachine(ctx context.Context) (Machine, error) {
	if ec2Disabled() {
		return Machine{}, errDisabled
	}
	defer s.http.CloseIdleConnections()
	var texts [3]string
	for i, path := range []string{"instance-life-cycle", "instance-type", "placement/availability-zone"} {
		text, err := s.get(ctx, path)
		if err != nil && statusOf(err) != http.StatusNotFound {
			return Machine{}, err
		}
		texts[i] = cleanName(text)
	}
	return Machine{texts[0] == "spot", texts[1], texts[2]}, nil
}

var errDisabled = errors.New("AWS_EC2_METADATA_DISABLED is set")

func ec2Disabled() bool { return strings.EqualFold(os.Getenv("AWS_EC2_METADATA_DISABLED"), "true") }
