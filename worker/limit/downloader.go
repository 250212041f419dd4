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
	// downloadStall is how long the body of a response may bring nothing. The proxy bounds the wait for its beginning.
	downloadStall = time.Minute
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
	base     string
	client   *http.Client
	end      func()
	backoff  time.Duration
	stall    time.Duration
	maxBytes int64
}

// NewDownloader returns one that takes the permits of a keyed limit. The caller closes it.
func NewDownloader(p *Proxy, requester Requester, limit, agent string) (*Downloader, error) {
	route := &ProxyRoute{Limit: limit, Agent: agent}
	_, end, err := p.Open(requester, []*ProxyRoute{route})
	if err != nil {
		return nil, err
	}
	d := &Downloader{base: route.URL + "/", end: end, backoff: p.retryBackoff, stall: downloadStall, maxBytes: maxDownloadBytes}
	d.client = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 64}, CheckRedirect: d.checkRedirect}
	return d, nil
}

// Close cancels the downloads that run. d may be nil.
func (d *Downloader) Close() {
	if d != nil {
		d.end()
		d.client.CloseIdleConnections()
	}
}

func (d *Downloader) checkRedirect(next *http.Request, earlier []*http.Request) error {
	switch {
	case !strings.HasPrefix(next.URL.String(), d.base):
		return errors.New("it redirects to something other than HTTP")
	case len(earlier) > maxRedirects:
		return fmt.Errorf("it redirects more than %d times", maxRedirects)
	}
	return nil
}

// Download writes the content of a URL to an empty file. It blocks while the limit or the site asks for that. The
// error is a *DownloadError, unless ctx has ended or the file cannot be written.
func (d *Downloader) Download(ctx context.Context, link string, out *os.File) error {
	for try := 1; ; try++ {
		err := d.downloadOnce(ctx, link, out)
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

func (d *Downloader) downloadOnce(ctx context.Context, link string, out io.Writer) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	page, err := parseLenientURL(link)
	if err != nil || page.Host == "" {
		return &DownloadError{URL: link, Cause: "this is not a valid URL"}
	}
	if page.User != nil {
		return &DownloadError{URL: page.Redacted(), Cause: "a URL with a user or password is not fetched"}
	}
	page.RawQuery = strings.ReplaceAll(page.RawQuery, " ", "%20")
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
	return d.copyBody(link, resp, out, cancel)
}

// copyBody calls cancel if the body stalls.
func (d *Downloader) copyBody(link string, resp *http.Response, out io.Writer, cancel func()) error {
	tooLarge := &DownloadError{URL: link, Cause: fmt.Sprintf("it has more than %d MiB", d.maxBytes>>20)}
	if resp.ContentLength > d.maxBytes {
		return tooLarge
	}
	stalled := time.AfterFunc(d.stall, cancel)
	defer stalled.Stop()
	buf := copyBuffers.Get()
	defer copyBuffers.Put(buf)
	for total := int64(0); ; {
		n, readErr := resp.Body.Read(buf)
		total += int64(n)
		if total > d.maxBytes {
			return tooLarge
		}
		if _, err := out.Write(buf[:n]); err != nil {
			return err
		}
		isAlive := stalled.Reset(d.stall)
		switch {
		case errors.Is(readErr, io.EOF):
			return nil
		case !isAlive:
			return &DownloadError{URL: link, Cause: fmt.Sprintf("the server has sent nothing for %s", d.stall)}
		case readErr != nil:
			return &DownloadError{URL: link, Cause: "the response is cut off: " + readErr.Error(), mayPass: true}
		}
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
