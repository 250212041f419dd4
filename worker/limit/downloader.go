// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
)

const (
	maxDownloadBytes = 1 << 30
	// downloadTries is for the failures that a route does not repeat: a 500, and a body that is cut off.
	downloadTries = 3
	maxRedirects  = 10
)

// DownloadError says why one URL cannot be had.
type DownloadError struct {
	URL, Cause string
	mayPass    bool // another try may succeed
}

func (e *DownloadError) Error() string { return fmt.Sprintf("%.300s: %s", e.URL, e.Cause) }

// Downloader fetches files for a job. It is a client of the proxy as a crawling task is, so it has the same pace,
// obeys robots.txt, and reaches no address that a task may not. It is safe for concurrent use.
type Downloader struct {
	base       string
	client     *http.Client
	end        func()
	backoff    time.Duration
	timeLimits downloadTimeLimits
	maxBytes   int64
}

// NewDownloader returns one that takes the permits of a keyed limit. timeout is the job's, or 0; waits for permits do not
// count against it. The caller closes the downloader.
func NewDownloader(p *Proxy, requester Requester, limit, agent string, timeout time.Duration) (*Downloader, error) {
	route := &ProxyRoute{Limit: limit, Agent: agent}
	_, end, err := p.Open(requester, []*ProxyRoute{route})
	if err != nil {
		return nil, err
	}
	endAll := func() {
		end()
		requester.Answers.GiveUp()
	}
	d := &Downloader{base: route.URL + "/", end: endAll, backoff: p.retryBackoff, timeLimits: defaultTimeLimits, maxBytes: maxDownloadBytes}
	d.timeLimits.timeout = timeout
	d.client = &http.Client{Transport: briefErrorTransport{&http.Transport{MaxIdleConnsPerHost: 64}}, CheckRedirect: d.checkRedirect}
	return d, nil
}

// Close cancels the downloads that run. d may be nil.
func (d *Downloader) Close() {
	if d != nil {
		d.end()
		d.client.CloseIdleConnections()
	}
}

// checkRedirect also escapes the query, which the proxy leaves to its clients.
func (d *Downloader) checkRedirect(next *http.Request, earlier []*http.Request) error {
	switch {
	case !strings.HasPrefix(next.URL.String(), d.base):
		return errors.New("it redirects to something other than HTTP")
	case len(earlier) > maxRedirects:
		return fmt.Errorf("it redirects more than %d times", maxRedirects)
	}
	next.URL.RawQuery = escapeQuery(next.URL.RawQuery)
	return nil
}

// Download writes the content of a URL to an empty file. It blocks while the limit or the site asks for that. The
// error is a *DownloadError, unless ctx has ended or the file cannot be written.
func (d *Downloader) Download(ctx context.Context, link string, out *os.File) error {
	var spent time.Duration
	for try := 1; ; try++ {
		err := d.downloadOnce(ctx, link, out, &spent)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		failure, isOfURL := errors.AsType[*DownloadError](err)
		if !isOfURL || !failure.mayPass || try == downloadTries {
			return err
		}
		_, err = out.Seek(0, io.SeekStart)
		if err := errors.Join(err, out.Truncate(0), clock.Sleep(ctx, clock.NthPause(try-1, d.backoff, clock.NoLimit))); err != nil {
			return err
		}
	}
}

func (d *Downloader) downloadOnce(ctx context.Context, link string, out io.Writer, spent *time.Duration) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	page, err := parseLenientURL(link)
	if err != nil || page.Host == "" {
		return &DownloadError{URL: link, Cause: "this is not a valid URL"}
	}
	if page.User != nil {
		return &DownloadError{URL: page.Redacted(), Cause: "a URL with a user or password is not fetched"}
	}
	page.RawQuery = escapeQuery(page.RawQuery)
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, d.base+page.String(), http.NoBody)
	if err != nil {
		return &DownloadError{URL: link, Cause: "this is not a valid URL"}
	}
	resp, err := d.client.Do(req)
	if e, ok := errors.AsType[*url.Error](err); ok {
		err = e.Err // without the proxy's URL, which is a secret
	}
	if err != nil {
		return &DownloadError{URL: link, Cause: err.Error(), mayPass: resp == nil}
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return &DownloadError{URL: link, Cause: describeStatus(resp), mayPass: isUnrepeatedFault(resp.StatusCode)}
	}
	return d.copyBody(link, resp, out, spent, cancel)
}

// copyBody calls cancel if the body takes too long. It adds its time to spent.
func (d *Downloader) copyBody(link string, resp *http.Response, out io.Writer, spent *time.Duration, cancel func()) error {
	tooLarge := &DownloadError{URL: link, Cause: fmt.Sprintf("it has more than %d MiB", d.maxBytes>>20)}
	if resp.ContentLength > d.maxBytes {
		return tooLarge
	}
	began := time.Now()
	progress := downloadProgress{hasLength: resp.ContentLength >= 0, earlier: *spent}
	left, rule := d.timeLimits.timeLeft(progress)
	overdue := time.AfterFunc(left, cancel)
	defer overdue.Stop()
	buf := copyBuffers.Get()
	defer copyBuffers.Put(buf)
	for {
		n, readErr := resp.Body.Read(buf)
		isInTime := overdue.Stop()
		progress.bytes += int64(n)
		if progress.bytes > d.maxBytes {
			return tooLarge
		}
		if _, err := out.Write(buf[:n]); err != nil {
			return err
		}
		progress.elapsed = time.Since(began)
		*spent = progress.earlier + progress.elapsed
		if isInTime {
			left, rule = d.timeLimits.timeLeft(progress)
		}
		switch {
		case errors.Is(readErr, io.EOF):
			return nil
		case !isInTime, left <= 0:
			return &DownloadError{URL: link, Cause: d.timeLimits.describeRule(rule)}
		case readErr != nil:
			return &DownloadError{URL: link, Cause: "the response is cut off: " + readErr.Error(), mayPass: true}
		}
		overdue.Reset(left)
	}
}

// isUnrepeatedFault reports whether a status is an error of the server after which a route has not tried again.
func isUnrepeatedFault(status int) bool {
	return status == http.StatusInternalServerError || status > http.StatusGatewayTimeout
}

// describeStatus returns the status of a response, or the message of one that writeError has made.
func describeStatus(resp *http.Response) string {
	var body struct {
		Error struct{ Message, Type string }
	}
	if err := json.NewDecoder(io.LimitReader(resp.Body, 4<<10)).Decode(&body); err == nil && body.Error.Type == "volley" {
		return strings.TrimPrefix(body.Error.Message, "volley: ")
	}
	return resp.Status
}
