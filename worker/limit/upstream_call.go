// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net/http"
	"net/http/httptrace"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/internal/answers"
)

// upstreamCall is a request in flight, and its permit.
type upstreamCall struct {
	route   *route
	request Request
	tries   *answers.Call // nil: nothing follows them
	cost    *requestCost  // nil for a CONNECT tunnel
	ctx     context.Context
	cancel  context.CancelCauseFunc
	permit  Permit
	used    bool
	begun   time.Time // when it was sent
	err     error     // why it could not be sent
}

// awaitTurn returns a permit when the request may be sent, which it may not while its task is being stopped.
func (c *upstreamCall) awaitTurn() (Permit, error) {
	c.tries.EndTry()
	p, err := c.takePermit()
	if err != nil {
		return nil, err
	}
	if c.isUnderPricesOrBudget(p) {
		c.tries.Meter()
	}
	if err := c.tries.BeginTry(); err != nil {
		refundPermit(p)
		return nil, err
	}
	return p, nil
}

func (c *upstreamCall) isUnderPricesOrBudget(p Permit) bool {
	held, ok := p.(*Reservation)
	isBudgeted := ok && held.block.isBudgeted
	return isBudgeted || (c.cost != nil && c.cost.hasPrices())
}

// takePermit waits for a permit. A request under no limit gets noPermit.
func (c *upstreamCall) takePermit() (Permit, error) {
	if c.route.limit == "" {
		return noPermit{}, nil
	}
	p, err := c.route.requester.takePermit(c.ctx, c.request)
	if e, ok := errors.AsType[*RefusedError](err); ok && e.MaxGuess > 0 && c.request.Guessed {
		// The guess exceeds what the limit allows, so lower it to that.
		c.cost.capGuess(e.MaxGuess)
		c.request.Limits[0].Costs = c.cost.costs
		p, err = c.route.requester.takePermit(c.ctx, c.request)
	}
	if err != nil {
		countIfGivenUp(c.ctx, c.route.requester, c.route.limit)
	}
	return p, err
}

// noPermit is a permit where none is needed.
type noPermit struct{}

func (noPermit) Use() error            { return nil }
func (noPermit) Tokens() []uint64      { return nil }
func (noPermit) Lost() <-chan struct{} { return nil }
func (noPermit) Release()              {}

// gotConn uses the permit. The transport calls it with each connection on which it is about to write the
// request. Without a permit the write must be prevented: on HTTP/2 by cancelling the context, otherwise
// by closing the connection.
func (c *upstreamCall) gotConn(info httptrace.GotConnInfo) {
	if c.err = c.usePermit(); c.err == nil {
		return
	}
	c.cancel(c.err)
	if t, ok := info.Conn.(*tls.Conn); !ok || t.ConnectionState().NegotiatedProtocol != "h2" {
		_ = info.Conn.Close()
	}
}

// usePermit uses the permit, or takes another if it has expired or was used before.
func (c *upstreamCall) usePermit() error {
	again := c.used // a retry on a new connection: the upstream may have read the first try
	c.used = true
	for {
		if !again {
			err := c.permit.Use()
			if err == nil {
				c.begun = time.Now()
				if lost := c.permit.Lost(); lost != nil {
					go c.cancelWhenLost(lost)
				}
				return nil
			}
			if !errors.Is(err, ErrLate) {
				return err
			}
			refundPermit(c.permit)
		} else {
			c.permit.Release()
		}
		again = false
		p, err := c.awaitTurn()
		if err != nil {
			return err
		}
		c.permit = p
	}
}

// errSlotLost cancels a request whose slot may belong to another holder by now.
var errSlotLost = errors.New("the slot of this request was lost: the worker could not renew it")

func (c *upstreamCall) cancelWhenLost(lost <-chan struct{}) {
	select {
	case <-lost:
		c.cancel(errSlotLost)
	case <-c.ctx.Done():
	}
}

func (c *upstreamCall) end() {
	c.cancel(nil)
	if !c.used && c.route.key == "" { // there was no connection; a crawled site is spared even attempts
		refundPermit(c.permit)
		return
	}
	c.permit.Release()
}

// wrapResponseBody holds the permit until the body is closed, and reads from the body what the request
// has cost.
func (c *upstreamCall) wrapResponseBody(resp *http.Response) {
	if rw, ok := resp.Body.(io.ReadWriteCloser); ok && resp.StatusCode == http.StatusSwitchingProtocols {
		c.settleBilled(outcome{})
		resp.Body = &upgradedConn{rw, c}
		return
	}
	if c.isBilled(resp.StatusCode) {
		meterResponse(resp, c.cost, c.settleBilled)
	} else {
		c.settleUnbilled()
	}
	resp.Body = &responseBody{resp.Body, c}
}

// isBilled reports whether a response with this status costs anything but a request.
func (c *upstreamCall) isBilled(status int) bool {
	switch status {
	case http.StatusNotModified:
		return false
	case http.StatusMovedPermanently, http.StatusTemporaryRedirect, http.StatusPermanentRedirect:
		return c.cost.named // the client asks again elsewhere
	}
	return status < http.StatusBadRequest
}

// settleBilled bills a successful request, and corrects what its permit was taken for.
func (c *upstreamCall) settleBilled(o outcome) {
	c.cost.fillInOutput(&o)
	if o.isWhole && !c.cost.named && c.cost.isMeasuredBy(o) {
		total := o.usage.Total() // with input that the server has added, which the next request will have too
		c.route.proxy.answerSizes.add(c.cost.sizeKey, max(o.usage.Output, total-min(total, c.cost.estimate.Input)))
	}
	for _, s := range c.cost.correctionsFor(o, c.permit) {
		s.Key = c.route.key
		c.route.requester.sendSignal(c.route.limit, s)
	}
	if p, ok := c.permit.(*Reservation); ok && c.cost.risk != nil && o.isWhole {
		p.reportMeasured(measureCall(c.cost, o))
	}
	c.route.requester.addToBill(c.route.limit, c.cost.billFor(o))
}

// billIfCutOff bills the estimate of a metered call that was sent, and cancelled before its response. Its server will
// charge for it, and its limit keeps that estimate.
func (c *upstreamCall) billIfCutOff() {
	if c.tries.IsMetered() && !c.begun.IsZero() && c.ctx.Err() != nil {
		c.route.requester.addToBill(c.route.limit, c.cost.billFor(outcome{usage: c.cost.estimate, model: c.cost.request.Model, isEstimated: true}))
	}
}

// settleUnbilled credits the whole estimated cost of a request.
func (c *upstreamCall) settleUnbilled() {
	if len(c.cost.costs) > 0 {
		c.route.requester.sendSignal(c.route.limit, Signal{Key: c.route.key, Less: c.cost.costs, Permit: c.permit})
	}
	c.route.requester.addToBill(c.route.limit, &volleyv1.Bill{Requests: 1})
}

// upgradedConn holds the permit of a connection that has switched protocols.
type upgradedConn struct {
	io.ReadWriteCloser
	call *upstreamCall
}

func (u *upgradedConn) Close() error {
	defer u.call.end()
	return u.ReadWriteCloser.Close()
}

// responseBody holds the permit until it is closed.
type responseBody struct {
	io.ReadCloser
	call *upstreamCall
}

func (b *responseBody) Close() error {
	defer b.call.end()
	return b.ReadCloser.Close()
}
