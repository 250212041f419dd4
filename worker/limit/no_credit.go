// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"bytes"
	"net/http"
	"time"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// creditRetryPause is how long a request that was refused for lack of credit waits for the stop of its job.
const creditRetryPause = time.Minute

// noCreditRE matches the errors of providers that do not answer 402 for an empty balance or a spending limit. Google's
// "You exceeded your current quota" is a rate limit.
var noCreditRE = lazyregexp.New(`(?i)"(?:type|code|error_code|reason)"\s*:\s*"(?:` +
	`insufficient_quota|billing_hard_limit_reached|billing_not_active|` + // OpenAI
	`billing_error|enforced_spend_limit_reached|` + // Anthropic
	`exceeded_current_quota_error|` + // Moonshot
	`billing_disabled` + // Google
	`)"|"message"\s*:\s*"(?:` +
	`your credit balance is too low|you have reached your specified (?:workspace )?API usage limits|` + // Anthropic
	`your prepayment credits are depleted|your [a-z ]+ has exceeded its (?:monthly )?spending cap|` + // Google
	`key limit exceeded \(` + // OpenRouter
	`)|"(?:error|message)"\s*:\s*"your team \S+ has either used all available credits`) // xAI

// vagueNoCreditRE matches the codes of Z.ai and LiteLLM, which may mean something else at an API that sells nothing.
var vagueNoCreditRE = lazyregexp.New(`"code"\s*:\s*"1113"|"type"\s*:\s*"budget_exceeded"`)

// tokenRateRE matches the refusals for a rate of tokens to which Alibaba gives OpenAI's code insufficient_quota.
var tokenRateRE = lazyregexp.New(`(?i)allocated quota exceeded|#token-limit`)

// saysNoCredit reports whether a response refuses a request until somebody pays. Web sites answer 402 too, so that
// status counts only if isPaidAPI.
func saysNoCredit(resp *http.Response, isPaidAPI bool) bool {
	switch resp.StatusCode {
	case http.StatusPaymentRequired:
		return isPaidAPI && resp.Header.Get("Retry-After") == ""
	case http.StatusBadRequest, http.StatusForbidden, http.StatusTooManyRequests:
		text := peekData(resp)
		return namesLackOfCredit(text) || (isPaidAPI && vagueNoCreditRE.Match(text))
	}
	return false
}

// eventsSayNoCredit is saysNoCredit for a piece of a stream, in which OpenAI refuses after the status 200.
func eventsSayNoCredit(events []byte) bool {
	return bytes.Contains(events, []byte(`"insufficient_quota"`)) && namesLackOfCredit(events)
}

func namesLackOfCredit(text []byte) bool { return noCreditRE.Match(text) && !tokenRateRE.Match(text) }
