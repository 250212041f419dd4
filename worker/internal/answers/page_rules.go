// SPDX-License-Identifier: Apache-2.0

package answers

import (
	"net/http"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// pageCase is a GET for which a limit has kept a page.
type pageCase struct {
	header  http.Header // of the page
	age     time.Duration
	keeping *volleyv1.AnswerKeeping

	saysNoCache  bool // the request does
	isRepeat     bool // its try has sent it before
	hasWritten   bool // its process has
	inSequence   bool
	wantsNewLook bool
}

// reasonToAsk names the rule by which the server is asked. It is empty if the kept page is used.
func (c pageCase) reasonToAsk() string {
	switch {
	case c.saysNoCache:
		return "no-cache"
	case c.isRepeat:
		return "may-be-polling"
	case c.hasWritten:
		return "may-read-own-write"
	case c.inSequence:
		return "part-of-sequence"
	case c.age >= lifetimeOf(c.header, c.keeping, defaultLifetime):
		return "aged"
	case c.wantsNewLook && c.age >= lifetimeOf(c.header, c.keeping, 0):
		return "new-look"
	}
	return ""
}
