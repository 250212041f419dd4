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

// lineRequest is what a task says of permits. One of acquire, release and report is set.
type lineRequest struct {
	id      json.RawMessage // repeated in the answer; nil: none
	acquire []*volleyv1.LimitUse
	release uint64
	report  *permitReport
}

// permitReport is what a task reports of the use of a permit.
type permitReport struct {
	permit uint64 // 0: none is named
	limit  string // empty: those of the permit
	signal Signal
	used   []*volleyv1.Cost // what the permit has really cost; nil: it is not said
}

const (
	// maxUses is how many limits one permit can be under.
	maxUses = 8
	// maxKey is the longest key: a domain name.
	maxKey   = 253
	wantLine = `want {"acquire": {"limit": "NAME"}}, {"release": PERMIT} or {"report": {"permit": PERMIT, "status": 429}}`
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
		return true // it says what is wrong
	}
	for _, w := range requestKeys {
		if _, ok := keys[string(w[1:len(w)-1])]; ok {
			return true
		}
	}
	return false // a metric has the name
}

// parseLine reads a line. With an error it has the id all the same, if there is one.
func parseLine(text []byte, now time.Time) (l lineRequest, err error) {
	var keys map[string]json.RawMessage
	if err := json.Unmarshal(text, &keys); err != nil || keys == nil {
		return l, fmt.Errorf("not a JSON object: %s", wantLine)
	}
	l.id = keys["id"]
	delete(keys, "id")
	if len(keys) != 1 {
		return l, fmt.Errorf("a line has one request, this one has %d keys: %s", len(keys), wantLine)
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
			return l, fmt.Errorf("unknown key %q: %s", key, wantLine)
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
		return nil, errors.New(`"limits" stands alone: write the costs beside each, {"limit": "NAME", "tokens": 1800}`)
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

// parseUse reads a limit, for whom it is if that is named, and its costs: all other keys.
func parseUse(keys map[string]json.RawMessage) (*volleyv1.LimitUse, error) {
	u := &volleyv1.LimitUse{}
	if json.Unmarshal(keys["limit"], &u.Name) != nil || u.Name == "" {
		return nil, errors.New(`"limit" is missing or no text: name the limit`)
	}
	delete(keys, "limit")
	var err error
	if u.Key, err = takeKey(keys); err != nil {
		return nil, err
	}
	u.Costs, err = parseCosts(keys)
	return u, err
}

// takeKey takes out for whom a use of a limit is; empty: it is not said.
func takeKey(keys map[string]json.RawMessage) (key string, err error) {
	v, ok := keys["key"]
	if ok && (json.Unmarshal(v, &key) != nil || key == "" || len(key) > maxKey) {
		return "", fmt.Errorf(`key: %s is no text of 1 to %d characters: say for whom it is, as in {"limit": "web", "key": "example.com"}`, clip(v), maxKey)
	}
	delete(keys, "key")
	return key, nil
}

// parseCosts takes every key for a dimension.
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

// NewCost is what a permit costs, from text.
func NewCost(dimension, amount string) (*volleyv1.Cost, error) {
	if dimension == "requests" {
		return nil, errors.New("requests: every permit costs one; only other costs can be named")
	}
	n, err := strconv.ParseUint(amount, 10, 64)
	if err != nil || dimension == "" {
		return nil, fmt.Errorf("cost %q: %s is not a whole number from 0 on", dimension, clip([]byte(amount)))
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
	if v, ok := keys["limit"]; ok && json.Unmarshal(v, &r.limit) != nil {
		return nil, fmt.Errorf("limit: %s is no text", clip(v))
	}
	if r.signal.Key, err = takeKey(keys); err != nil {
		return nil, err
	}
	switch {
	case r.permit == 0 && r.limit == "":
		return nil, errors.New(`"permit" or "limit" has to say of what`)
	case r.limit == "" && r.signal.Key != "":
		return nil, errors.New(`"key" stands beside "limit": a permit has the one that it was acquired with`)
	}
	if v, ok := keys["status"]; ok {
		var status int
		if json.Unmarshal(v, &status) != nil {
			return nil, fmt.Errorf("status: %s is not the status of an HTTP answer", clip(v))
		}
		r.signal.Refused = status == 429 || status == 503
	}
	if v, ok := keys["retry_after"]; ok && string(v) != "null" {
		text := string(v)
		if v[0] == '"' {
			_ = json.Unmarshal(v, &text) // it was valid
		}
		if r.signal.Hold, ok = parseHold(text, now); !ok {
			return nil, fmt.Errorf("retry_after: %s is neither seconds nor an HTTP date that can be meant", clip(v))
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
			return nil, errors.New(`"used" is what a permit has cost: name the permit, and no limit`)
		}
	}
	for _, known := range []string{"permit", "limit", "status", "retry_after", "used"} {
		delete(keys, known)
	}
	r.signal.More, err = parseCosts(keys)
	return r, err
}

// clip keeps an answer short.
func clip(s []byte) string { return text.Clip(s, 60) }
