// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"fmt"
	"net/http"
	"time"
)

// downloadTimeLimits bound how long the body of a response may take. The proxy bounds the wait for its beginning.
type downloadTimeLimits struct {
	// stall is how long it may bring nothing.
	stall time.Duration
	// minRate is the mean of bytes a second that it must have once grace has passed.
	minRate int64
	grace   time.Duration
	// unsized is for a body of unknown length, which may be a live stream, unless there is a timeout.
	unsized time.Duration
	// timeout is the job's, for all tries together; 0: it has none.
	timeout time.Duration
}

// defaultTimeLimits have a rate that each of a job's parallel downloads still gets on a line of 2 Mbit/s.
var defaultTimeLimits = downloadTimeLimits{stall: time.Minute, minRate: 8000, grace: time.Minute, unsized: 10 * time.Minute}

// downloadProgress is how far the body of a response has come.
type downloadProgress struct {
	bytes     int64
	hasLength bool
	// elapsed is the time since its beginning, and earlier what the bodies of earlier tries have taken.
	elapsed, earlier time.Duration
}

// timeRule names one of downloadTimeLimits.
type timeRule int

const (
	stallRule timeRule = iota
	rateRule
	unsizedRule
	timeoutRule
)

// timeLeft returns how long the next bytes may take, and the rule that ends the download then.
func (l downloadTimeLimits) timeLeft(p downloadProgress) (left time.Duration, rule timeRule) {
	left = l.stall
	shortenTo := func(end time.Duration, by timeRule) {
		if end-p.elapsed < left {
			left = end - p.elapsed
			rule = by
		}
	}
	shortenTo(max(l.grace, time.Duration(p.bytes)*time.Second/time.Duration(l.minRate)), rateRule)
	if l.timeout > 0 {
		shortenTo(l.timeout-p.earlier, timeoutRule)
	} else if !p.hasLength {
		shortenTo(l.unsized, unsizedRule)
	}
	return left, rule
}

// describeRule says why a rule has ended a download.
func (l downloadTimeLimits) describeRule(rule timeRule) string {
	switch rule {
	case rateRule:
		return fmt.Sprintf("the server sends less than %d kB a second", l.minRate/1000)
	case unsizedRule:
		return fmt.Sprintf("it states no size and has not ended after %s; if it is no live stream, give the job a longer timeout", l.unsized)
	case timeoutRule:
		return fmt.Sprintf("the download has not ended within the job's timeout of %s", l.timeout)
	default:
		return fmt.Sprintf("the server has sent nothing for %s", l.stall)
	}
}

// briefErrorTransport cuts off the body of a redirect or an error that does not end soon. Only its beginning is read.
type briefErrorTransport struct{ *http.Transport }

func (t briefErrorTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := t.Transport.RoundTrip(req)
	if err == nil && resp.StatusCode != http.StatusOK {
		closeBodyAfter(resp.Body, refusalReadTimeout)
	}
	return resp, err
}
