// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/text"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// lineRequest is one line from a task. Exactly one of acquire, release and report is set.
type lineRequest struct {
	id      json.RawMessage // repeated in the answer; nil: none
	acquire []*volleyv1.LimitUse
	release uint64
	report  *permitReport
}

// permitReport is what a task reports of the use of a permit.
type permitReport struct {
	permit   uint64 // 0: none is named
	limit    string // empty: those of the permit
	signal   Signal
	used     []*volleyv1.Cost // the actual cost of the permit; nil: not reported
	isUnused bool             // nothing was done under the permit
}

const (
	// maxUses is how many limits one permit can be under.
	maxUses = 8
	// maxKey is the longest key: a domain name.
	maxKey         = 253
	lineSyntaxHint = `want {"acquire": {"limit": "NAME"}}, {"release": PERMIT} or {"report": {"permit": PERMIT, "status": 429}}`
)

var requestKeys = [][]byte{[]byte(`"acquire"`), []byte(`"release"`), []byte(`"report"`)}

// IsPermitLine reports whether a line from a task's socket is for LineServer.Serve. A line without one of its keys
// is not parsed.
func IsPermitLine(text []byte) bool {
	if !slices.ContainsFunc(requestKeys, func(w []byte) bool { return bytes.Contains(text, w) }) {
		return false
	}
	var keys map[string]json.RawMessage
	if json.Unmarshal(text, &keys) != nil {
		return true // Serve reports the syntax error
	}
	for _, w := range requestKeys {
		if _, ok := keys[string(w[1:len(w)-1])]; ok {
			return true
		}
	}
	return false // the word is only the name of a metric
}

// parseLine parses a line. The id is set even with an error, if the line has one.
func parseLine(text []byte, now time.Time) (l lineRequest, err error) {
	var keys map[string]json.RawMessage
	if err := json.Unmarshal(text, &keys); err != nil || keys == nil {
		return l, fmt.Errorf("not a JSON object: %s", lineSyntaxHint)
	}
	l.id = keys["id"]
	delete(keys, "id")
	if len(keys) != 1 {
		return l, fmt.Errorf("a line has one request, this one has %d keys: %s", len(keys), lineSyntaxHint)
	}
	for key, value := range keys {
		switch key {
		case "acquire":
			l.acquire, err = parseAcquire(value)
		case "release":
			l.release, err = parsePermit(value)
		case "report":
			l.report, err = parseReport(value, now)
		default:
			return l, fmt.Errorf("unknown key %q: %s", key, lineSyntaxHint)
		}
		if err != nil {
			err = fmt.Errorf("%s: %w", key, err)
		}
	}
	return l, err
}

func parsePermit(value json.RawMessage) (uint64, error) {
	n, err := strconv.ParseUint(string(value), 10, 64)
	if err != nil || n == 0 {
		return 0, fmt.Errorf("%s is not the number of a permit", clip(value))
	}
	return n, nil
}

// parseAcquire reads {"limit": "a", "tokens": 5} and {"limits": ["a", {"limit": "b"}]}.
func parseAcquire(value json.RawMessage) ([]*volleyv1.LimitUse, error) {
	keys, err := parseKeys(value)
	if err != nil {
		return nil, err
	}
	list, several := keys["limits"]
	if !several {
		u, err := parseUse(keys)
		if err != nil {
			return nil, err
		}
		return []*volleyv1.LimitUse{u}, nil
	}
	if len(keys) > 1 {
		return nil, errors.New(`"limits" allows no other keys: give the costs in each item, {"limit": "NAME", "tokens": 1800}`)
	}
	var items []json.RawMessage
	if json.Unmarshal(list, &items) != nil || len(items) == 0 || len(items) > maxUses {
		return nil, fmt.Errorf("limits: want a list of 1 to %d limits", maxUses)
	}
	var uses []*volleyv1.LimitUse
	for i, item := range items {
		keys := map[string]json.RawMessage{"limit": item}
		if item[0] == '{' {
			if keys, err = parseKeys(item); err != nil {
				return nil, fmt.Errorf("limits[%d]: %w", i, err)
			}
		}
		u, err := parseUse(keys)
		if err != nil {
			return nil, fmt.Errorf("limits[%d]: %w", i, err)
		}
		if slices.ContainsFunc(uses, func(o *volleyv1.LimitUse) bool { return o.GetName() == u.GetName() }) {
			return nil, fmt.Errorf("limits[%d]: %s is named twice", i, u.GetName())
		}
		uses = append(uses, u)
	}
	return uses, nil
}

func parseKeys(value json.RawMessage) (map[string]json.RawMessage, error) {
	var keys map[string]json.RawMessage
	if json.Unmarshal(value, &keys) != nil || keys == nil {
		return nil, fmt.Errorf(`%s is not an object; want {"limit": "NAME"}`, clip(value))
	}
	return keys, nil
}

// parseUse reads a limit's name and optional key. All other members are costs.
func parseUse(keys map[string]json.RawMessage) (*volleyv1.LimitUse, error) {
	u := &volleyv1.LimitUse{}
	if json.Unmarshal(keys["limit"], &u.Name) != nil || u.Name == "" {
		return nil, errors.New(`"limit" is missing or not a string: name the limit`)
	}
	delete(keys, "limit")
	var err error
	if u.Key, err = extractKey(keys); err != nil {
		return nil, err
	}
	u.Costs, err = parseCosts(keys)
	return u, err
}

// extractKey removes the member "key" and returns its value, or "" without one.
func extractKey(keys map[string]json.RawMessage) (key string, err error) {
	v, ok := keys["key"]
	if ok && (json.Unmarshal(v, &key) != nil || key == "" || len(key) > maxKey) {
		return "", fmt.Errorf(`key: %s is not a string of 1 to %d characters, as in {"limit": "web", "key": "example.com"}`, clip(v), maxKey)
	}
	delete(keys, "key")
	return key, nil
}

// parseCosts reads each member as a dimension and its amount.
func parseCosts(keys map[string]json.RawMessage) (costs []*volleyv1.Cost, err error) {
	for dimension, value := range keys {
		c, err := NewCost(dimension, string(value))
		if err != nil {
			return nil, err
		}
		costs = append(costs, c)
	}
	slices.SortFunc(costs, func(a, b *volleyv1.Cost) int { return strings.Compare(a.GetDimension(), b.GetDimension()) })
	return costs, nil
}

// NewCost parses one cost of a permit.
func NewCost(dimension, amount string) (*volleyv1.Cost, error) {
	if dimension == "requests" {
		return nil, errors.New("requests: every permit costs one; only other costs can be named")
	}
	n, err := strconv.ParseUint(amount, 10, 64)
	if err != nil || dimension == "" {
		return nil, fmt.Errorf("cost %q: %s is not a non-negative integer", dimension, clip([]byte(amount)))
	}
	return &volleyv1.Cost{Dimension: dimension, Amount: n}, nil
}

// parseReport reads {"permit": 7, "status": 429, "retry_after": "30", "tokens": 12}.
func parseReport(value json.RawMessage, now time.Time) (*permitReport, error) {
	keys, err := parseKeys(value)
	if err != nil {
		return nil, err
	}
	r := &permitReport{}
	if v, ok := keys["permit"]; ok {
		if r.permit, err = parsePermit(v); err != nil {
			return nil, err
		}
	}
	if string(keys["unused"]) == "true" { // a number is a cost
		if r.permit == 0 || len(keys) > 2 {
			return nil, errors.New(`"unused" goes with a permit and nothing else, as in {"permit": 7, "unused": true}`)
		}
		return &permitReport{permit: r.permit, isUnused: true}, nil
	}
	if v, ok := keys["limit"]; ok && json.Unmarshal(v, &r.limit) != nil {
		return nil, fmt.Errorf("limit: %s is not a string", clip(v))
	}
	if r.signal.Key, err = extractKey(keys); err != nil {
		return nil, err
	}
	switch {
	case r.permit == 0 && r.limit == "":
		return nil, errors.New(`"permit" or "limit" is required`)
	case r.limit == "" && r.signal.Key != "":
		return nil, errors.New(`"key" needs "limit": a permit keeps the key that it was acquired with`)
	}
	if v, ok := keys["status"]; ok {
		var status int
		if json.Unmarshal(v, &status) != nil {
			return nil, fmt.Errorf("status: %s is not an HTTP status code", clip(v))
		}
		r.signal.Refused = status == 429 || status == 503 || status == statusOverloaded
	}
	if v := keys["reason"]; bytes.HasPrefix(v, []byte(`"`)) { // a number is a cost
		_ = json.Unmarshal(v, &r.signal.Reason) // it was valid
		r.signal.Reason = formatReason(string(keys["status"]), r.signal.Reason)
		delete(keys, "reason")
	}
	if v, ok := keys["retry_after"]; ok && string(v) != "null" {
		text := string(v)
		if v[0] == '"' {
			_ = json.Unmarshal(v, &text) // it was valid
		}
		if r.signal.Hold, ok = parseHold(text, now); !ok {
			return nil, fmt.Errorf("retry_after: %s is not a plausible number of seconds or HTTP date", clip(v))
		}
	}
	if v, ok := keys["used"]; ok {
		used, err := parseKeys(v)
		if err == nil {
			r.used, err = parseCosts(used)
		}
		switch {
		case err != nil:
			return nil, fmt.Errorf(`used: %w, as in {"permit": 7, "used": {"tokens": 350}}`, err)
		case r.permit == 0 || r.limit != "":
			return nil, errors.New(`"used" is the actual cost of a permit: give "permit", not "limit"`)
		}
	}
	for _, known := range []string{"permit", "limit", "status", "retry_after", "used"} {
		delete(keys, known)
	}
	r.signal.More, err = parseCosts(keys)
	return r, err
}

// clip shortens a value for an error message.
func clip(s []byte) string { return text.Clip(s, 60) }
