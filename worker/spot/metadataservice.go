// SPDX-License-Identifier: Apache-2.0

package spot

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
)

const (
	linkLocal = "http://169.254.169.254"
	// requestTimeout bounds a request that does not long-poll. Responses normally take a millisecond.
	requestTimeout = time.Second
	// maxResponse bounds a response, in bytes.
	maxResponse = 1 << 20
)

// newHTTPClient returns a client for metadata services. It ignores the environment's proxy, which would
// return the metadata of its own machine.
func newHTTPClient(transport http.RoundTripper) *http.Client {
	if transport == nil {
		transport = &http.Transport{
			DialContext:         (&net.Dialer{Timeout: requestTimeout / 2}).DialContext,
			MaxIdleConnsPerHost: 4,
			IdleConnTimeout:     time.Minute,
		}
	}
	return &http.Client{
		Transport: transport,
		// Metadata services never redirect; a redirect comes from a captive portal.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// statusError is an answer other than 200. Its method is that of the AWS SDK's errors.
type statusError struct {
	path string
	code int
}

func (e *statusError) Error() string       { return fmt.Sprintf("get %s: status %d", e.path, e.code) }
func (e *statusError) HTTPStatusCode() int { return e.code }

// statusOf is the status of an answer that is an error, and 0 if there was no answer.
func statusOf(err error) int {
	var status interface{ HTTPStatusCode() int }
	if errors.As(err, &status) {
		return status.HTTPStatusCode()
	}
	return 0
}

// metadataService is a metadata service that only requires a request header, its protection against
// requests from web pages.
type metadataService struct {
	base   string
	header [2]string
	client *http.Client
}

func (s *metadataService) get(ctx context.Context, timeout time.Duration, path string) (body []byte, header http.Header, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, s.base+path, http.NoBody)
	if err != nil {
		return nil, nil, err
	}
	req.Header.Set(s.header[0], s.header[1])
	resp, err := s.client.Do(req)
	if err != nil {
		return nil, nil, err
	}
	defer resp.Body.Close()
	body, err = io.ReadAll(io.LimitReader(resp.Body, maxResponse))
	switch {
	case resp.StatusCode != http.StatusOK:
		return nil, nil, &statusError{path, resp.StatusCode}
	case err != nil:
		return nil, nil, fmt.Errorf("get %s: %w", path, err)
	}
	return body, resp.Header, nil
}

// probeService says whether a metadata service exists, which any answer shows. It tries three times,
// because the worker may start before the network.
func probeService(ctx context.Context, log *slog.Logger, ask func() error) bool {
	for try := 1; ; try++ {
		err := ask()
		switch {
		case ctx.Err() != nil:
			return false
		case err == nil || statusOf(err) != 0:
			return true
		case try == 3:
			log.Info("no metadata service here: notices of a cloud are not watched", "error", err)
			return false
		}
		_ = clock.Sleep(ctx, time.Second)
	}
}
